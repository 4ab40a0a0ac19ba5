/** Runs a statement of a migration, after replacing `$schema` with the schema name. */
export type Query = <Row>(text: string, values?: readonly unknown[]) => Promise<Row[]>;
