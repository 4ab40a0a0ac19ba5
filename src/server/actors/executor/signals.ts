/**
 * Keeps a signal of the operating system from all other listeners in this process, and calls `onSignal` instead. Those
 * listeners still run for `process.emit(signal)`.
 */
export function interceptSignal(signal: NodeJS.Signals, onSignal: () => void): void {
  const preloaded = process.rawListeners(signal) as NodeJS.SignalsListener[];
  const { emit } = process;
  process.removeAllListeners(signal);
  // When a signal gets its first listener, Node.js binds the signal to the current `process.emit`.
  process.emit = ((event: string, ...args: unknown[]) =>
    event === signal ? onSignal() : Reflect.apply(emit, process, [event, ...args])) as typeof emit;
  process.on(signal, onSignal);
  process.emit = emit;
  for (const listener of preloaded) process.on(signal, listener);
}
