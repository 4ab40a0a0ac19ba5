const NEEDS_BUNDLER =
  /MODULE_NOT_FOUND|UNKNOWN_FILE_EXTENSION|UNSUPPORTED_(DIR_IMPORT|TYPESCRIPT|NODE_MODULES)|IMPORT_(ASSERTION|ATTRIBUTE)|REQUIRE_(ESM|CYCLE)/;

/** Whether Node.js has refused a module that a bundler may accept. */
export function isRefusal(error: unknown): boolean {
  return error instanceof SyntaxError || NEEDS_BUNDLER.test(Object(error).code);
}
