// With these types, the parsed options of a command follow from its definition.
declare module 'commander' {
  export * from '@commander-js/extra-typings';
}
