/** Returns the result of file operations, or undefined if the system refuses one. A bug's error has no code, and passes. */
export function tryFiles<T>(operate: () => T): T | undefined {
  try {
    return operate();
  } catch (error) {
    if (Error.isError(error) && 'code' in error && error.name !== 'TypeError') return undefined;
    throw error;
  }
}
