/** Reads the geometry of an SVG drawing from its text, without the code that has laid it out. */

type Box = { readonly left: number; readonly top: number; readonly right: number; readonly bottom: number };

/** How far letters reach above and below their baseline, in pixels. */
const [ASCENT, DESCENT] = [11, 3];
/** The width of a letter in a text that does not state its length. */
const LETTER_WIDTH = 7;

/** The texts that the line or the tip of an arrow crosses. Neither may lie behind a label, either. */
export function listCrossedTexts(svg: string): string[] {
  const segments = [...svg.matchAll(/<path [^>]*\bd="([^"]*)"/g)].flatMap(([, path]) => segmentsOf(path!));
  return [...svg.matchAll(/<text ([^>]*)>(.*?)<\/text>/g)].flatMap(([, attributes, content]) => {
    const words = content!.replace(/<[^>]*>/g, '');
    const box = boxOf(attributes!, words);
    const isCrossed = segments.some(
      ({ left, top, right, bottom }) =>
        left < box.right && box.left < right && top < box.bottom && box.top < bottom,
    );
    return isCrossed ? [words] : [];
  });
}

function boxOf(attributes: string, words: string): Box {
  const read = (name: string) => new RegExp(`\\b${name}="([^"]*)"`).exec(attributes)?.[1];
  const width = Number(read('textLength') ?? words.length * LETTER_WIDTH);
  const anchor = read('text-anchor');
  const left = Number(read('x')) - (anchor === 'end' ? width : anchor === 'middle' ? width / 2 : 0);
  const y = Number(read('y'));
  return { left, right: left + width, top: y - ASCENT, bottom: y + DESCENT };
}

/** The bounding box of each line and curve of a path. */
function segmentsOf(path: string): Box[] {
  let current: number[] = [];
  return [...path.matchAll(/([A-Za-z])([^A-Za-z]*)/g)].flatMap(([, command, operands]) => {
    if (command === 'Z') return [];
    if (!'MLQ'.includes(command!)) throw new Error(`the path has the unknown command ${command}`);
    const numbers = [...current, ...operands!.split(' ').map(Number)];
    current = numbers.slice(-2);
    if (command === 'M') return [];
    const [xs, ys] = [numbers.filter((_, at) => at % 2 === 0), numbers.filter((_, at) => at % 2 === 1)];
    return [{ left: Math.min(...xs), right: Math.max(...xs), top: Math.min(...ys), bottom: Math.max(...ys) }];
  });
}
