/** A `Pool` from the `pg` driver. The type is declared structurally, so that applications do not need `@types/pg`. */
export type PostgresPool = { connect(): Promise<unknown>; readonly totalCount: number };
