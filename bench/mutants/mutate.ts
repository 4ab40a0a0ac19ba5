import { stripTypeScriptTypes } from 'node:module';
import {
  type AnyNode,
  type AssignmentProperty,
  type Expression,
  type Node,
  type Property,
  parse,
} from 'acorn';

/** One mechanical change of a protocol's source. Its `id` is its position among all changes of that text. */
export type Mutant = {
  readonly id: number;
  readonly kind: string;
  readonly line: number;
  /** The change, as `old => new`. */
  readonly change: string;
  /** The first changed line of the original, without its indentation. `▸` marks where the change begins. */
  readonly source: string;
  /** The JavaScript of the changed module. */
  readonly code: string;
};

type Edit = { readonly kind: string; readonly node: Node; readonly to: string; readonly end: number };

const SWAPS: { readonly [operator: string]: readonly string[] } = {
  '<': ['<=', '>='],
  '<=': ['<', '>'],
  '>': ['>=', '<='],
  '>=': ['>', '<'],
  '===': ['!=='],
  '!==': ['==='],
  '&&': ['||'],
  '||': ['&&'],
  '+': ['-'],
  '-': ['+'],
};
const SEARCH_METHODS = /^(filter|some|every|find|findLast|findLastIndex)$/;

/** The JavaScript of a protocol, and all mutants of its charts, their helpers and `durable`. */
export function listMutants(source: string): { readonly code: string; readonly mutants: Mutant[] } {
  // Stripping the types keeps all positions.
  const code = stripTypeScriptTypes(source);
  const mutants = new Mutator(code).edits.map(({ kind, node, to, end }, id) => ({
    id,
    kind,
    line: node.loc!.start.line,
    change: `${code.slice(node.start, node.end)} => ${to}`.replace(/\s+/g, ' '),
    source: [...source.split('\n')[node.loc!.start.line - 1]!]
      .toSpliced(node.loc!.start.column, 0, '▸')
      .join('')
      .trim(),
    code: code.slice(0, node.start) + to + code.slice(end),
  }));
  return { code, mutants };
}

class Mutator {
  readonly edits: Edit[] = [];
  readonly #code: string;
  /** The constants that switch on the bug of a lesson. Code that only they reach is left alone. */
  readonly #flags = new Set<string>();

  constructor(code: string) {
    this.#code = code;
    const tree = parse(code, { ecmaVersion: 'latest', sourceType: 'module', locations: true });
    for (const statement of tree.body) {
      const inner = statement.type === 'ExportNamedDeclaration' ? statement.declaration : statement;
      const declared = inner?.type === 'VariableDeclaration' ? inner.declarations[0] : undefined;
      if (declared?.init && /\bBUG\b/.test(this.#text(declared.init)))
        this.#flags.add(this.#text(declared.id));
      else if (statement.type === 'ExportDefaultDeclaration') this.#removeDurable(statement.declaration);
      else if (statement.type !== 'ImportDeclaration') this.#visit(statement, tree);
    }
  }

  #removeDurable(call: AnyNode): void {
    const options = call.type === 'CallExpression' ? listProperties(call.arguments[0]!) : [];
    const durable = options.find((one) => keyOf(one) === 'durable');
    for (const field of (durable && listElements(durable.value)) ?? []) this.#remove('not durable', field);
  }

  #visit(node: AnyNode, parent: AnyNode, grandparent?: AnyNode): void {
    if (node.type === 'ConditionalExpression' && this.#isFlag(node.test))
      return this.#visit(node.alternate, node, parent);
    if (keyOf(node) === 'types' || this.#isFlag(node)) return;
    this.#changeCode(node, parent);
    if (node.type === 'Property') this.#changeChart(node, grandparent);
    for (const child of Object.values(node).flat())
      if (typeof child?.type === 'string') this.#visit(child, node, parent);
  }

  #changeCode(node: AnyNode, parent: AnyNode): void {
    const isOperation = node.type === 'BinaryExpression' || node.type === 'LogicalExpression';
    if (isOperation && !this.#isFlag(node.left) && !this.#isFlag(node.right))
      for (const operator of SWAPS[node.operator] ?? []) {
        const other = node.type === 'LogicalExpression' ? 'logical' : 'relational';
        const to = `((${this.#text(node.left)}) ${operator} (${this.#text(node.right)}))`;
        this.#add(/[+-]/.test(operator) ? 'plus or minus' : other, node, to);
      }
    // The key of a delay is left out, because one millisecond more is no fault.
    const isKey = parent.type === 'Property' && parent.key === node;
    if (node.type === 'Literal' && typeof node.value === 'number' && !isKey && node.value < 100)
      for (const step of [1, -1]) this.#add('off by one', node, `(${node.value + step})`);
    if (node.type === 'IfStatement' || node.type === 'ConditionalExpression') this.#negate(node.test);
    if (node.type === 'UnaryExpression' && node.operator === '!' && !this.#isFlag(node.argument))
      this.#add('negated', node, `(${this.#text(node.argument)})`);
    if (node.type === 'CallExpression' && node.callee.type === 'MemberExpression') {
      const [test] = SEARCH_METHODS.test(this.#text(node.callee.property)) ? node.arguments : [];
      if (test?.type === 'ArrowFunctionExpression' && test.body.type === 'CallExpression')
        this.#negate(test.body);
    }
    if (node.type === 'ExpressionStatement' && !this.#text(node).startsWith('assertEvent'))
      this.#add(/^(enqueue\()?(send|reply)\(/.test(this.#text(node)) ? 'no send' : 'no statement', node, ';');
    if (node.type === 'IfStatement' && !node.alternate) this.#add('no statement', node, ';');
  }

  #changeChart(node: Property | AssignmentProperty, grandparent: AnyNode | undefined): void {
    const key = keyOf(node);
    const elements = listElements(node.value);
    const isInSetup = grandparent?.type === 'CallExpression' && this.#text(grandparent.callee) === 'setup';
    if (key === 'guard') this.#remove('no guard', node);
    if (/^(actions|entry|exit)$/.test(key) && !isInSetup)
      for (const action of elements ?? [node.value])
        this.#remove(
          /^(send|reply)\(/.test(this.#text(action)) ? 'no send' : 'no action',
          elements ? action : node,
        );
    if (/^(on|after)$/.test(key))
      for (const one of listProperties(node.value))
        for (const item of listElements(one.value) ?? [one]) this.#remove('no transition', item);
    if (key === 'always') for (const item of elements ?? [node]) this.#remove('no transition', item);
  }

  #text({ start, end }: Node): string {
    return this.#code.slice(start, end);
  }

  #isFlag(node: AnyNode): boolean {
    return node.type === 'Identifier' && this.#flags.has(node.name);
  }

  #negate(test: Expression): void {
    this.#add('negated', test, `!(${this.#text(test)})`);
  }

  /** Also removes the comma that follows. */
  #remove(kind: string, node: Node): void {
    this.#add(kind, node, '', node.end + /^(\s*,)?/.exec(this.#code.slice(node.end))![0].length);
  }

  #add(kind: string, node: Node, to: string, end = node.end): void {
    this.edits.push({ kind, node, to, end });
  }
}

function keyOf(node: AnyNode): string {
  if (node.type !== 'Property') return '';
  return node.key.type === 'Identifier'
    ? node.key.name
    : String(node.key.type === 'Literal' && node.key.value);
}

function listProperties(node: AnyNode): Property[] {
  return node.type === 'ObjectExpression' ? node.properties.filter((one) => one.type === 'Property') : [];
}

function listElements(node: AnyNode): Node[] | null {
  return node.type === 'ArrayExpression' ? node.elements.filter((one) => one !== null) : null;
}
