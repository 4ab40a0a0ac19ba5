import { StorageError } from '../storage-error.ts';

/**
 * Calls fcntl(2), for which Node has no function. The call into the C library works with glibc, musl and macOS alike.
 * @param argument a number, or a struct that the call may change
 * @returns whether the call has succeeded
 */
export function fcntl(file: number, command: number, argument: Buffer | bigint): boolean {
  // The third argument is variadic. Apple's Arm processors read it from the stack, where a ninth argument goes.
  using library = loadFfi().dlopen(null, {
    fcntl: {
      arguments: ['i32', 'i32', 'pointer', 'u64', 'u64', 'u64', 'u64', 'u64', 'pointer'],
      return: 'i32',
    },
  });
  return library.functions.fcntl(file, command, argument, 0n, 0n, 0n, 0n, 0n, argument) !== -1;
}

/** Loads `node:ffi` without its `ExperimentalWarning`, about which the user of a node could do nothing. */
function loadFfi() {
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    const ffi = process.getBuiltinModule('node:ffi');
    if (ffi !== undefined) return ffi;
    throw new StorageError(
      'unusable',
      `the lock of a directory needs the module node:ffi, which this Node.js ${process.version} lacks`,
      'use Node.js 26.9 or later, without --no-experimental-ffi',
    );
  } finally {
    process.emitWarning = emitWarning;
  }
}
