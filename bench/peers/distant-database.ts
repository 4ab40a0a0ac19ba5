// A thread that forwards connections to PostgreSQL, and delays each response. It posts its port when it listens.
import { parentPort, workerData } from 'node:worker_threads';
import { DatabaseProxy } from '../../test/server/stores/postgres/proxy.ts';

const { port, latencyMs }: { port: number; latencyMs: number } = workerData;
const proxy = await DatabaseProxy.start(port);
proxy.latencyMs = latencyMs;
parentPort?.postMessage(new URL(proxy.url).port);
