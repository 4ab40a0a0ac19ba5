import { fileURLToPath } from 'node:url';
import {
  type AsExpression,
  Node,
  type ObjectLiteralExpression,
  Project,
  type SourceFile,
  SyntaxKind,
  type Type,
  type TypeAliasDeclaration,
  type Symbol as TypeSymbol,
} from 'ts-morph';
import type {
  Declarations,
  Field,
  NamedType,
  Payload,
} from '../src/core/runtime/introspection/declarations.ts';

/**
 * Reads information from the TypeScript sources that XState does not have: the fields of each chart's events
 * and effects, and their docstrings. The compiler resolves the types, so an event may be declared in any way.
 */

const MACHINES = fileURLToPath(new URL('../machines', import.meta.url));

/**
 * The declarations of every `*.machine.ts` under `folder`, by the id of the chart.
 * @throws Error when a chart has no id, or an event no literal `type`
 */
export function readDeclarations(folder: string = MACHINES): { [id: string]: Declarations } {
  const project = new Project({
    compilerOptions: {
      strict: true,
      allowImportingTsExtensions: true,
      noEmit: true,
      lib: ['lib.es2025.d.ts'],
      types: [],
    },
  });
  const sources = project
    .addSourceFilesAtPaths(`${folder}/**/*.ts`)
    .filter((source) => source.getBaseName().endsWith('.machine.ts'));
  const charts = sources.map((source) => [idOf(source), declarationsIn(source, folder)] as const);
  return Object.fromEntries(charts.sort(([a], [b]) => (a < b ? -1 : 1)));
}

function idOf(source: SourceFile): string {
  const call = source
    .getDescendantsOfKind(SyntaxKind.CallExpression)
    .find((found) => found.getExpression().getText().endsWith('.createMachine'));
  const config = call?.getArguments()[0]?.asKind(SyntaxKind.ObjectLiteralExpression);
  const id = config?.getProperty('id')?.asKind(SyntaxKind.PropertyAssignment)?.getInitializer();
  const literal = id?.asKind(SyntaxKind.StringLiteral);
  if (literal === undefined) throw new Error(`${source.getFilePath()}: its chart has no literal id`);
  return literal.getLiteralValue();
}

/** The `types` in the chart's `setup`: `context: {} as …`, `events: {} as …` and `emitted: {} as …`. */
function declarationsIn(source: SourceFile, folder: string): Declarations {
  const typeOf = (name: string) => {
    const properties = source.getDescendantsOfKind(SyntaxKind.PropertyAssignment);
    const found = properties.filter((property) => property.getName() === name);
    return found.map((property) => property.getInitializer()).find(Node.isAsExpression);
  };
  const mentioned = new Map<string, NamedType>();
  const payloads = (cast: AsExpression | undefined) =>
    cast === undefined ? [] : membersOf(cast.getType()).map((type) => payloadOf(type, folder, mentioned));
  const [events, effects] = [payloads(typeOf('events')), payloads(typeOf('emitted'))];
  const context = typeOf('context');
  return {
    context: context === undefined ? [] : fieldsOf(context.getType(), folder, mentioned),
    events,
    effects,
    types: [...mentioned.values()],
    guards: meaningsIn(source, 'guards'),
    actions: meaningsIn(source, 'actions'),
  };
}

/**
 * The docstrings of the chart's guards or actions by name, either their own or those of the functions that
 * they use.
 */
function meaningsIn(source: SourceFile, kind: 'guards' | 'actions'): { [name: string]: string } {
  const setup = source.getDescendantsOfKind(SyntaxKind.CallExpression).find((found) => {
    return found.getExpression().getText() === 'setup';
  });
  const options = setup?.getArguments()[0]?.asKind(SyntaxKind.ObjectLiteralExpression);
  const named = options?.getProperty(kind)?.asKind(SyntaxKind.PropertyAssignment)?.getInitializer();
  const properties = literalOf(named)?.getProperties() ?? [];
  return Object.fromEntries(
    properties
      .filter(Node.isPropertyAssignment)
      .map((property) => [
        property.getName().replace(/^'(.*)'$/, '$1'),
        docstringOf(property) || docstringOfFunction(property.getInitializer()),
      ]),
  );
}

/** The object literal itself, or the one that an identifier refers to, in any file. */
function literalOf(node: Node | undefined): ObjectLiteralExpression | undefined {
  if (!Node.isIdentifier(node)) return node?.asKind(SyntaxKind.ObjectLiteralExpression);
  const symbol = node.getSymbol();
  const declaration = (symbol?.getAliasedSymbol() ?? symbol)
    ?.getDeclarations()
    .find(Node.isVariableDeclaration);
  return literalOf(declaration?.getInitializer());
}

/**
 * For `guard(…, fn)`, the docstring of `fn`. If `fn` only calls another function, the docstring of that one.
 */
function docstringOfFunction(made: Node | undefined): string {
  const last = made?.asKind(SyntaxKind.CallExpression)?.getArguments().at(-1);
  const body = last?.asKind(SyntaxKind.ArrowFunction)?.getBody();
  const called = body?.asKind(SyntaxKind.CallExpression)?.getExpression() ?? last;
  const symbol = called?.getSymbol();
  const declaration = (symbol?.getAliasedSymbol() ?? symbol)?.getDeclarations()[0];
  return Node.isFunctionDeclaration(declaration) ? docstringOf(declaration).replace(/ ?@\w+ .*$/, '') : '';
}

/**
 * The members of a union in the order of the sources. Any other type is its only member, and `never` has
 * none.
 */
function membersOf(type: Type): Type[] {
  if (type.isNever()) return [];
  if (!type.isUnion()) return [type];
  // The compiler's own order depends on the files that it has read before.
  const places = type.getUnionTypes().map((member) => [placeOf(member), member] as const);
  return places.sort(([a], [b]) => (a < b ? -1 : 1)).map(([, member]) => member);
}

function placeOf(type: Type): string {
  const declaration = declarationOf(type);
  const line = String(declaration?.getStart() ?? 0).padStart(8, '0');
  return `${declaration?.getSourceFile().getFilePath()}:${line}`;
}

function declarationOf(type: Type): Node | undefined {
  return (type.getAliasSymbol() ?? type.getSymbol())?.getDeclarations()[0];
}

function payloadOf(type: Type, folder: string, mentioned: Map<string, NamedType>): Payload {
  const name = type.getProperty('type')?.getValueDeclarationOrThrow();
  const literal = name?.getType().getLiteralValue();
  if (typeof literal !== 'string') throw new Error(`${type.getText()} has no literal type`);
  const declaration = declarationOf(type);
  return {
    type: literal,
    description: declaration === undefined ? '' : docstringOf(declaration),
    fields: fieldsOf(type, folder, mentioned).filter((field) => field.name !== 'type'),
  };
}

function fieldsOf(type: Type, folder: string, mentioned: Map<string, NamedType>): Field[] {
  return type.getProperties().map((property) => fieldOf(property, folder, mentioned));
}

function fieldOf(property: TypeSymbol, folder: string, mentioned: Map<string, NamedType>): Field {
  const declaration = property.getDeclarations()[0];
  if (!Node.isPropertySignature(declaration))
    throw new Error(`${property.getName()} is not declared as a field`);
  const node = declaration.getTypeNodeOrThrow();
  for (const reference of [node, ...node.getDescendants()]) {
    if (!Node.isTypeReference(reference)) continue;
    const symbol = reference.getTypeName().getSymbol();
    mention(symbol?.getAliasedSymbol() ?? symbol, folder, mentioned);
  }
  const mark = declaration.hasQuestionToken() ? '?' : '';
  return {
    name: `${property.getName()}${mark}`,
    type: plain(node.getText()),
    description: docstringOf(declaration),
  };
}

/** Records a type of this project that a field uses, and the types that it uses itself. */
function mention(symbol: TypeSymbol | undefined, folder: string, mentioned: Map<string, NamedType>): void {
  const declaration = symbol?.getDeclarations().find(Node.isTypeAliasDeclaration);
  if (declaration === undefined || mentioned.has(declaration.getName())) return;
  if (!declaration.getSourceFile().getFilePath().startsWith(folder)) return;
  mentioned.set(declaration.getName(), named(declaration, []));
  if (!isObject(declaration)) return;
  mentioned.set(
    declaration.getName(),
    named(declaration, fieldsOf(declaration.getType(), folder, mentioned)),
  );
}

function named(declaration: TypeAliasDeclaration, fields: readonly Field[]): NamedType {
  return {
    name: declaration.getName(),
    description: docstringOf(declaration),
    fields,
    text: isObject(declaration) ? '' : plain(declaration.getTypeNodeOrThrow().getText()),
  };
}

function isObject(declaration: TypeAliasDeclaration): boolean {
  const type = declaration.getType();
  const isList = type.isArray() || type.isReadonlyArray() || type.isTuple();
  return (type.isObject() && !isList && type.getStringIndexType() === undefined) || type.isIntersection();
}

/** The first paragraph of the docstring before a declaration, or before its `|` in a union, as one line. */
function docstringOf(node: Node): string {
  const before = node.getSourceFile().getFullText().slice(0, node.getStart());
  const found = /\/\*\*((?:(?!\*\/)[\s\S])*)\*\/\s*\|?\s*$/.exec(before);
  return (found?.[1] ?? '')
    .replace(/@(inline|useDeclaredType)\b/, '')
    .replace(/\n\s*\*\s*\n[\s\S]*/, '')
    .replace(/\n\s*\*/g, ' ')
    .replace(/\s+/g, ' ')
    .trim();
}

/** A type as it is written, on one line and without `readonly`. */
function plain(text: string): string {
  return text
    .replace(/\/\*\*[\s\S]*?\*\//g, '')
    .replace(/\breadonly\s+/g, '')
    .replace(/\s+/g, ' ')
    .replace(/^ ?\| /, '')
    .trim();
}
