import {
  type Attributes,
  context,
  isSpanContextValid,
  type ProxyTracerProvider,
  ROOT_CONTEXT,
  type Span,
  type SpanContext,
  SpanKind,
  SpanStatusCode,
  type Tracer,
  trace,
} from '@opentelemetry/api';
import { Subject } from 'rxjs';
import { headOf } from '../../machines/durable/changes.ts';
import type { ActorOperation } from '../../machines/operations.ts';
import { monotonicMs } from '../host/clock.ts';
import { stateText } from '../runtime/plain-data.ts';
import type { Answer } from './actor-service.ts';
import type { AttemptOutcome, Monitor } from './ports.ts';
import { splitName } from './record.ts';
import { describeError } from './values.ts';

/** A single observation of actor activity, used to update the metrics. */
export type Measurement =
  | { readonly kind: 'step' | 'timer'; readonly type: string; readonly ms: number }
  | {
      readonly kind: 'attempt';
      readonly source: string;
      readonly outcome: AttemptOutcome;
      readonly ms: number;
    }
  | { readonly kind: 'retry'; readonly source: string };

/** Collects metrics and traces for actors. Spans are created only if an OpenTelemetry SDK is registered. */
export class ActorMonitor implements Monitor {
  readonly measurements = new Subject<Measurement>();
  /** The step currently running. It is stored here so that `interrupted` can end its span if the sandbox aborts it. */
  #step: { readonly type: string; readonly beganMs: number; readonly span: Span | undefined } | null = null;

  readonly step: Monitor['step'] = (name, cause, run) => {
    // Do not measure recovery steps. After a failover, every actor with unfinished work gets one such step, and few of
    // these steps run the machine. The same holds for the migration pass.
    if (cause.type === 'recover' || 'onlyToStart' in cause) return run(undefined);
    const [type, id] = splitName(name);
    const span = startSpan(`step ${type}`, parseTraceparent(cause.traceparent));
    this.#step = { type, beganMs: monotonicMs(), span };
    const result = span === undefined ? run(undefined) : within(span, () => run(formatTraceparent(span)));
    if (span?.isRecording()) {
      const { row, event, refusal } = result;
      span.setAttributes({
        ...buildAttributes(type, id),
        'actorum.cause': cause.type,
        ...(typeof event?.type === 'string' && { 'actorum.event': event.type }),
        ...(row && { 'actorum.state': stateText(headOf(row.view).value) }),
        ...(refusal && { 'actorum.refusal': refusal.text }),
      });
    }
    this.#endStep(result.failure?.text);
    return result;
  };

  interrupted(): void {
    this.#endStep('the step was interrupted at its deadline');
  }

  timer(name: string, lagMs: number): void {
    this.measurements.next({ kind: 'timer', type: splitName(name)[0], ms: Math.max(0, lagMs) });
  }

  readonly attempt: Monitor['attempt'] = (name, key, source, { attempts, traceparent }) => {
    const beganMs = monotonicMs();
    const span = startSpan(`invoke ${source.name}`, parseTraceparent(traceparent));
    span?.setAttributes({
      ...buildAttributes(...splitName(name)),
      'actorum.invocation.key': key,
      'actorum.invocation.attempt': attempts,
    });
    return {
      traceparent: span && formatTraceparent(span),
      run: (call) => (span === undefined ? call() : within(span, call)),
      end: (outcome, error) => {
        const ms = monotonicMs() - beganMs;
        if (source.isPromise) this.measurements.next({ kind: 'attempt', source: source.name, outcome, ms });
        span?.setAttribute('actorum.invocation.outcome', outcome);
        if (span !== undefined)
          end(span, outcome === 'rejected' || outcome === 'timeout' ? describeError(error) : undefined);
      },
    };
  };

  retry(source: string): void {
    this.measurements.next({ kind: 'retry', source });
  }

  #endStep(failure: string | undefined): void {
    if (this.#step === null) return;
    const { type, beganMs, span } = this.#step;
    this.#step = null;
    this.measurements.next({ kind: 'step', type, ms: monotonicMs() - beganMs });
    if (span !== undefined) end(span, failure);
  }
}

/**
 * Calls `request` inside a new span. The trace context is forwarded to the node that owns the actor, even if this node
 * has no OpenTelemetry SDK.
 * @param headers the HTTP request headers, or null for a direct call to an embedded node
 */
export function traceRequest(
  op: ActorOperation,
  headers: { readonly [name: string]: unknown } | null,
  request: (op: ActorOperation) => Promise<Answer>,
): Promise<Answer> {
  const remote = parseTraceparent(headers?.traceparent);
  if (tracer() === undefined)
    return request(remote === undefined ? op : { ...op, traceparent: headers?.traceparent as string });
  // Use the active span as the parent only if HTTP instrumentation created it for this request. Any other active span
  // is left over from node startup.
  const active = trace.getActiveSpan();
  const own = active?.spanContext();
  const isOwn =
    headers === null || (remote === undefined ? active?.isRecording() : own?.traceId === remote.traceId);
  const kind = headers === null || isOwn ? SpanKind.INTERNAL : SpanKind.SERVER;
  const span = startSpan(`${op.type} ${op.actor}`, isOwn ? own : remote, kind) as Span;
  span.setAttributes(buildAttributes(op.actor, op.id));
  const traceparent = formatTraceparent(span);
  return request(traceparent === undefined ? op : { ...op, traceparent }).then((answer) => {
    end(span, answer.outcome.type === 'error' ? answer.outcome.text : undefined);
    return answer;
  });
}

/** Returns the tracer, or undefined if no OpenTelemetry SDK has been registered. */
function tracer(): Tracer | undefined {
  const provider = trace.getTracerProvider() as Partial<ProxyTracerProvider>;
  return (provider.getDelegateTracer ?? provider.getTracer)?.call(provider, 'actorum');
}

/**
 * Starts a span under an explicit parent. The active OpenTelemetry context is ignored, because steps for many requests
 * run in one batch and the context may belong to any of them.
 */
function startSpan(
  name: string,
  parent: SpanContext | undefined,
  kind = SpanKind.INTERNAL,
): Span | undefined {
  return tracer()?.startSpan(
    name,
    { kind },
    parent ? trace.setSpanContext(ROOT_CONTEXT, parent) : ROOT_CONTEXT,
  );
}

function within<T>(span: Span, call: () => T): T {
  return context.with(trace.setSpan(ROOT_CONTEXT, span), call);
}

function end(span: Span, failure: string | undefined): void {
  if (failure !== undefined) span.setStatus({ code: SpanStatusCode.ERROR, message: failure });
  span.end();
}

function buildAttributes(type: string, id: string): Attributes {
  return { 'actorum.actor.type': type, 'actorum.actor.id': id };
}

/** Matches a `traceparent` header (W3C Trace Context, section 3.2). Versions after 00 may have extra fields. */
const TRACEPARENT =
  /^(?:00(?=.{53}$)|(?!00|ff)[\da-f]{2})-([\da-f]{32})-([\da-f]{16})-([\da-f]{2})(?:-.{0,200})?$/;

function parseTraceparent(traceparent: unknown): SpanContext | undefined {
  if (typeof traceparent !== 'string') return undefined;
  const [, traceId = '', spanId = '', flags = ''] = TRACEPARENT.exec(traceparent) ?? [];
  const parent = { traceId, spanId, traceFlags: Number.parseInt(flags, 16), isRemote: true };
  return isSpanContextValid(parent) ? parent : undefined;
}

function formatTraceparent(span: Span): string | undefined {
  const own = span.spanContext();
  if (!isSpanContextValid(own)) return undefined;
  return `00-${own.traceId}-${own.spanId}-${own.traceFlags.toString(16).padStart(2, '0')}`;
}
