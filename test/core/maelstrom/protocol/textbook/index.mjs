export * from './agreement.mjs';
export * from './delivery.mjs';
export * from './exclusion.mjs';
export * from './replication.mjs';
