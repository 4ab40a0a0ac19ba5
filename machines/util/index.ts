/** What the server uses of this folder. */

export { invariant } from './assert.ts';
export { bisect } from './bisect.ts';
export { canonical, excerpt, type Json, lengthOf, sameJson } from './json.ts';
export {
  type JsonFields,
  type JsonText,
  jsonList,
  jsonObject,
  OMITTED,
  TYPES_MARK,
  toJson,
  withoutTypes,
} from './json-text.ts';
export { fromJson, parseJson } from './parse-json.ts';
