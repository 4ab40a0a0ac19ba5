/** A `Pool` of the `pg` driver. This type imports nothing, so that applications do not need the types of `pg`. */
export type PostgresPool = { connect(): Promise<unknown>; readonly totalCount: number };
