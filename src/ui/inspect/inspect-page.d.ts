/**
 * The page of the live view in three parts, which the build writes into dist/. The one in the middle draws charts that
 * are not ours. It is large, and may be left out.
 */
declare const parts: readonly [string, string, string];
export default parts;
