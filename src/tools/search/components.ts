/** Finds the strongly connected components of a graph by Tarjan's algorithm (1972), without recursion. */
export class ComponentFinder {
  /** The number of each vertex's component; 0 if it is alone in it, or if no root leads to it. */
  readonly components: Int32Array;
  /** 0 before the visit of a vertex, and then the number of the visit. Free for other uses between searches. */
  readonly marks: Int32Array;
  /** The vertices whose component is not known yet. */
  readonly #open: Int32Array;
  /** For each vertex on the current path: the vertex, its next edge, and the lowest visit that it reaches. */
  readonly #path: Int32Array;

  constructor(vertices: number) {
    this.components = new Int32Array(vertices);
    this.marks = new Int32Array(vertices);
    this.#open = new Int32Array(vertices);
    this.#path = new Int32Array(3 * vertices);
  }

  /** Fills `components`. Vertices and edges are numbers from 0, and each function returns -1 for none. */
  find(
    roots: Iterable<number>,
    firstEdge: (vertex: number) => number,
    nextEdge: (vertex: number, edge: number) => number,
    follow: (vertex: number, edge: number) => number,
  ): void {
    const [components, numbers, open, path] = [
      this.components.fill(0),
      this.marks.fill(0),
      this.#open,
      this.#path,
    ];
    const finished = numbers.length + 1;
    let [visits, opened, top] = [0, 0, -3];
    const enter = (vertex: number): void => {
      numbers[vertex] = ++visits;
      open[opened++] = vertex;
      top += 3;
      path[top] = vertex;
      path[top + 1] = firstEdge(vertex);
      path[top + 2] = visits;
    };
    const close = (vertex: number, component: number): void => {
      const from = open.lastIndexOf(vertex, opened - 1);
      for (let position = from; position < opened; position += 1) {
        numbers[open[position]!] = finished;
        if (opened - from > 1) components[open[position]!] = component;
      }
      opened = from;
    };
    for (const root of roots) {
      if (numbers[root] === 0) enter(root);
      while (top >= 0) {
        const vertex = path[top]!;
        const edge = path[top + 1]!;
        const low = path[top + 2]!;
        if (edge < 0) {
          top -= 3;
          if (low === numbers[vertex]) close(vertex, low);
          else path[top + 2] = Math.min(path[top + 2]!, low);
          continue;
        }
        path[top + 1] = nextEdge(vertex, edge);
        const target = follow(vertex, edge);
        if (target < 0) continue;
        if (numbers[target] === 0) enter(target);
        else path[top + 2] = Math.min(low, numbers[target]!);
      }
    }
  }
}
