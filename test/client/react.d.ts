// The parts of React that ref.test.ts uses. @types/react would declare empty DOM classes for all files of the project.
declare module 'react' {
  export function createElement<Props>(component: (props: Props) => string, props: Props): unknown;
}
declare module 'react-dom/client' {
  export function createRoot(box: unknown): { render(element: unknown): void; unmount(): void };
}
