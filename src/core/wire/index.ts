/** What the server uses of this folder. */

export { decode, decodeMessage } from './codec.ts';
export { INDEX, NAME } from './field-schemas.ts';
export {
  ClusterFormat,
  canOpen,
  describeWriter,
  FORMAT,
  FULL_STOP_ADVICE,
  PREVIOUS_FORMAT,
} from './format.ts';
export { bytesToText, isTextOfBytes, textToBytes } from './key-bytes.ts';
export { decodeKey, encodeKey, inlineValueOf, type KeyItem, leaseOf, valueIdOf } from './key-item.ts';
export { decodeInt64, encodeInt64, INT64_BYTES, PageReader } from './key-page.ts';
export { isKeyItem, isLeaseId, isWritable } from './key-shapes.ts';
export { ADMIN_OPERATIONS, keyValueProtocol, type Protocol, parseWithSchema } from './messages.ts';
export type { Notice } from './notice.ts';
export { decodeBytes, pack, packList, unpack } from './packing.ts';
export { isOutcome } from './peer-messages.ts';
export { LINE_LIMIT_BYTES } from './receiver.ts';
export { REGISTER_OPERATIONS, REGISTER_SHAPES, registerOperations } from './register-operations.ts';
export { type ItemValidator, isIndexedValue, REGISTER_ITEMS, shapeOf, shapesOfPages } from './state-items.ts';
export { indexOperations, type OperationShape, type StateMachineShapes } from './state-machine-shapes.ts';
export {
  bytesOfJson,
  type Fields,
  findJsonFault,
  inBrief,
  isCount,
  isFields,
  isListOf,
  isNullOr,
  isOptionalCount,
  isStorable,
  isText,
  MAX_LEVELS,
  nestsTooDeep,
  storageFault,
} from './values.ts';
