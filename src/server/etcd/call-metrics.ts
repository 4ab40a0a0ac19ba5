import type { DescMethod } from '@bufbuild/protobuf';
import { status } from '@grpc/grpc-js';
import { Counter, Registry } from 'prom-client';
import { addHistogram, type Observe } from '../routes/histogram.ts';
import { createCollector, LATENCY_BUCKETS } from '../routes/metrics.ts';

/** Counts the calls of gRPC and the gateway. The HTTP port serves the registry. */
export class CallMetrics {
  readonly registry = new Registry();
  readonly #counts = new Map<DescMethod, Map<status, number>>();
  readonly #durations = new Map<DescMethod, Observe>();
  readonly #addSeries = addHistogram(
    this.registry,
    'actorum_etcd_request_duration_seconds',
    'Duration of calls on the etcd port, except streams and waits for locks',
    LATENCY_BUCKETS,
  );

  constructor() {
    const add = createCollector(this.registry);
    add(Counter, 'etcd_requests_total', 'Finished calls on the etcd port', ['method', 'code'], (self) => {
      for (const [rpc, byCode] of this.#counts)
        for (const [code, count] of byCode) self.inc({ method: nameOf(rpc), code: status[code] }, count);
    });
  }

  count(rpc: DescMethod, code: status): void {
    const byCode = this.#counts.get(rpc) ?? new Map<status, number>();
    this.#counts.set(rpc, byCode.set(code, (byCode.get(code) ?? 0) + 1));
  }

  time(rpc: DescMethod, ms: number): void {
    const observe = this.#durations.getOrInsertComputed(rpc, () => this.#addSeries({ method: nameOf(rpc) }));
    observe(ms / 1000);
  }
}

function nameOf({ parent, name }: DescMethod): string {
  return `${parent.name}/${name}`;
}
