import { type AnyNode, parseExpressionAt } from 'acorn';

/**
 * This file describes the user's functions in ways that outlast a rebuild. Their source text does not: a minifier
 * assigns its short names anew in each build, so the same text can mean another function in the next one.
 */

/** The suffixes with which bundlers separate equal names: `send2`, `send$1` and `mail_1`. */
const BUNDLER_SUFFIX = /([$_]\d+|(?<!\d)([2-9]|\d{2,}))$/;
const FORMATTING_FIELDS = new Set(['start', 'end', 'raw', 'shorthand']);
const STANDARD_FUNCTIONS =
  /^(String|Number|Boolean|BigInt|Date|parseInt|parseFloat|(en|de)codeURI(Component)?)$/;
/** Maps operators to those that a minifier may write in their place. */
const OPERATOR_SYNONYMS: { readonly [operator: string]: string } = {
  '>': '<',
  '>=': '<=',
  '===': '==',
  '!==': '!=',
};
/** Compilers add and invert these operators in conditions. */
const LOGICAL_OPERATORS = new Set(['==', '!=', '!', '&&', '||']);
/** Compilers rewrite these operators anywhere. */
const REWRITTEN_OPERATORS = new Set(['??', '+', '=']);

/**
 * Returns a function's syntax without its formatting, and without the names that a build may have generated.
 * `isOpaque` is set if it calls such a name, so that the result says little about what the function does.
 */
export function normalizeSource(source: string): { readonly text: string; readonly isOpaque: boolean } {
  const root = parseFunction(source);
  if (root === null) return { text: source, isOpaque: true };
  // A minifier generates names of up to three letters in a large bundle. In code that is not minified, a name of three
  // letters is usually a real word, so only shorter ones count as generated there.
  const maxGeneratedLength = /^[^{]*( =>|\) \{)|\}\) (=>|\{)/.test(source) ? 2 : 3;
  const isGenerated = (node: AnyNode) => node.type === 'Identifier' && node.name.length <= maxGeneratedLength;
  let isOpaque = false;
  const text = JSON.stringify(root, function (this: AnyNode, field, value) {
    if (FORMATTING_FIELDS.has(field)) return undefined;
    if (typeof value === 'bigint') return String(value);
    if (field === 'callee' && isGenerated(findImport(value) ?? value)) isOpaque = true;
    if (value?.type !== 'Identifier') return value;
    if (isPropertyName(this, field)) return value.name;
    return isGenerated(value) ? '' : value.name.replace(BUNDLER_SUFFIX, '');
  });
  return { text, isOpaque };
}

/** Lists the parts of a function that different compilers preserve: property names, literals and most operators. */
export function listTerms(source: string): readonly string[] {
  const root = parseFunction(source);
  if (root === null) return [source];
  const terms = new Set<string>();
  const visit = (node: AnyNode, isCondition: boolean): void => {
    const constant = readConstant(node);
    if (constant !== null) return void terms.add(constant);
    if (findImport(node) !== null) return;
    if ('operator' in node) {
      const operator = OPERATOR_SYNONYMS[node.operator] ?? node.operator;
      if (!REWRITTEN_OPERATORS.has(operator) && !(isCondition && LOGICAL_OPERATORS.has(operator)))
        terms.add(operator);
    }
    for (const [field, value] of Object.entries(node)) {
      for (const child of [value].flat()) {
        if (child?.type === 'Identifier' && isPropertyName(node, field)) terms.add(child.name);
        else if (child?.type !== undefined) visit(child, isCondition || field === 'test');
      }
    }
  };
  visit(root, false);
  // Older targets turn a template literal into calls of `concat`.
  return [...terms].filter((term) => term !== '' && term !== 'concat').sort();
}

/** Returns the text of a literal or of a standard function's name, or null for other nodes. Nullish values are empty. */
function readConstant(node: AnyNode): string | null {
  if (node.type === 'Literal') return String(node.value ?? '');
  if (node.type === 'TemplateElement') return node.value.cooked ?? '';
  if (node.type === 'Identifier' && STANDARD_FUNCTIONS.test(node.name)) return node.name;
  if (node.type !== 'UnaryExpression' || node.argument.type !== 'Literal') return null;
  if (node.operator === '!') return String(!node.argument.value);
  return node.operator === 'void' ? '' : null;
}

/** Returns `name` from `(0, module.name)`, the form in which compilers call an imported function. */
function findImport(node: AnyNode): AnyNode | null {
  if (node.type !== 'SequenceExpression') return null;
  const [first, second] = node.expressions;
  return first?.type === 'Literal' && second?.type === 'MemberExpression' ? second.property : null;
}

function isPropertyName(parent: AnyNode, field: string): boolean {
  return (field === 'key' || field === 'property') && 'computed' in parent && !parent.computed;
}

/** Parses the source text of a function or a method. Returns null for native code and for unknown syntax. */
function parseFunction(source: string): AnyNode | null {
  for (const text of [`(${source})`, `({${source}})`]) {
    try {
      const node = parseExpressionAt(text, 0, {
        ecmaVersion: 'latest',
        allowImportExportEverywhere: true,
        checkPrivateFields: false,
      });
      const method = node.type === 'ObjectExpression' ? node.properties[0] : undefined;
      return method?.type === 'Property' ? method.value : node;
    } catch {
      // A method is valid only inside an object.
    }
  }
  return null;
}
