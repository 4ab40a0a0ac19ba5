/** What React does differently in a test that uses `act`. A step waits for React by itself, and has the same effects. */

/** React warns of each update outside of `act`, because a test may read too early. */
export const ACT_WARNING = /was not wrapped in act\(/;

/** The callback with which React shows the content of a Suspense boundary only 300 ms after its fallback. */
export const SUSPENSE_THROTTLE = /^bound (?:commit|complete)RootWhenReady$/;
