/** Names the class of an object for a message. Generated classes, such as those of protobufjs, may have no name. */
export function nameClass(value: object): string {
  return value.constructor?.name || 'a class without a name';
}
