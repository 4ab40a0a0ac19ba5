import { type Node, Project, type Type, ts } from 'ts-morph';

/** The types of stored data and of messages, by the files that declare them. */
const ROOTS: { readonly [files: string]: RegExp } = {
  'machines/maelstrom/events.ts': /^NodeMessage$/,
  'src/server/actors/model/details.ts': /^EncodedChild$/,
  'src/server/actors/model/record-types.ts': /^Details$/,
  'src/server/actors/owner/ports.ts': /^ProgressEvent$/,
  'src/server/wire/backup.ts': /^BackupRecord$/,
  'src/core/replica/gossip/item-journal.ts': /^StoreCounters$/,
  'src/core/replica/raft/**/*.ts': /Item$/,
  'src/server/stores/raft/{keys,state}/*.ts': /Item$/,
  'src/core/storage/superblock.ts': /^Superblock$/,
  'src/server/stores/postgres/router.ts': /^Message$/,
  'src/server/stores/raft/health.ts': /^Report$/,
  'src/server/transport/handshake.ts': /^Handshake$/,
};

/** What the server puts in the fields that are opaque to Raft: the end of a field's path, a file, and a type. */
const OPAQUE_FIELDS = [
  ['.entries[].op', 'src/server/stores/raft/state/recovery-plan.ts', 'ServedCommand'],
  ['.reads[].op', 'src/server/wire/operations.ts', 'UnloggedOperation'],
  ['.actors?[].op', 'src/server/wire/operations.ts', 'ActorOperation'],
  ['.outcomes[].outcome', 'src/server/wire/operations.ts', 'Outcome'],
] as const;

/** Lists each field of these types on a line. Comments, aliases and the order of fields make no difference. */
export function listDeclaredFields(): string[] {
  const project = new Project({
    compilerOptions: {
      strict: true,
      module: ts.ModuleKind.NodeNext,
      allowImportingTsExtensions: true,
      lib: ['lib.es2023.d.ts'],
      types: [],
    },
  });
  const roots = Object.entries(ROOTS).flatMap(([files, names]) => {
    const aliases = project.addSourceFilesAtPaths(files).flatMap((file) => file.getTypeAliases());
    const found = aliases.filter((alias) => names.test(alias.getName()));
    if (found.length === 0) throw new Error(`${files} declares no type ${names}; update ROOTS`);
    return found;
  });
  return [...new Set(roots.flatMap((root) => listFields(root.getName(), root.getType(), root, [])))].sort();
}

function listFields(path: string, type: Type, root: Node, parents: readonly Type[]): string[] {
  const descend = (step: string, inner: Type) => listFields(path + step, inner, root, [...parents, type]);
  if (type.getAliasSymbol()?.getName() === 'Json') return [`${path}: JSON`];
  if (type.getAliasSymbol()?.getName() === 'Opaque') {
    const [, file, name] = OPAQUE_FIELDS.find(([end]) => path.endsWith(end))!;
    return descend('', root.getProject().addSourceFileAtPath(file).getTypeAliasOrThrow(name).getType());
  }
  if (parents.includes(type)) return [`${path}: recursive`];
  if (type.isUnion()) {
    const variants = type.getUnionTypes().filter((variant) => !variant.isUndefined());
    return variants.flatMap((variant) => descend(formatTag(variant, root), variant));
  }
  if (type.isBooleanLiteral()) return [`${path}: boolean`];
  // A branded string is an intersection with `string`.
  const primitive = (type.isIntersection() ? type.getIntersectionTypes() : [type]).find(
    (part) => !part.isObject(),
  );
  if (primitive !== undefined) return [`${path}: ${primitive.getText()}`];
  if (type.isTuple())
    return type.getTupleElements().flatMap((element, index) => descend(`[${index}]`, element));
  const element = type.getNumberIndexType() ?? type.getStringIndexType();
  if (element !== undefined) return descend(type.isArray() ? '[]' : '.*', element);
  return type
    .getProperties()
    .flatMap((field) =>
      descend(`.${field.getName()}${field.isOptional() ? '?' : ''}`, field.getTypeAtLocation(root)),
    );
}

/** Names a variant of a union by its field `type`. */
function formatTag(variant: Type, root: Node): string {
  const tag = variant.getProperty('type')?.getTypeAtLocation(root).getLiteralValue();
  return tag === undefined ? '' : `(${tag})`;
}
