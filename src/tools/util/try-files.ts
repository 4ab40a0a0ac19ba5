/** Whether the system has refused an operation. A bug's error has no code, or is a TypeError. */
export function isSystemError(error: unknown): boolean {
  return Error.isError(error) && 'code' in error && error.name !== 'TypeError';
}

/** Returns the result of file operations, or undefined if the system refuses one. */
export function tryFiles<T>(operate: () => T): T | undefined {
  try {
    return operate();
  } catch (error) {
    if (isSystemError(error)) return undefined;
    throw error;
  }
}
