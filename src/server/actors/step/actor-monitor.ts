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
import { stateText } from '../../../core/runtime/index.ts';
import type { ActorOperation, ClientOutcome } from '../../wire/operations.ts';
import { type Invocation, parseValue, splitName } from '../model/record.ts';
import { describeError } from '../model/values.ts';
import { type Cause, isInspection } from './cause.ts';
import { type LiveResult, writesOf } from './result.ts';

/** A single observation of actor activity, used to update the metrics. */
export type Measurement =
  | { readonly kind: 'step' | 'timer'; readonly actor: string; readonly ms: number }
  | {
      readonly kind: 'attempt';
      readonly source: string;
      readonly outcome: AttemptOutcome;
      readonly ms: number;
    }
  | { readonly kind: 'retry'; readonly source: string };

/**
 * The outcome of one attempt to run an invocation. `stopped` means that it was cancelled, because the actor left the
 * invoking state or this process no longer owns the actor.
 */
export type AttemptOutcome = 'resolved' | 'rejected' | 'timeout' | 'stopped';

export type TracedAttempt = {
  readonly traceparent: string | undefined;
  /** Runs user code with this attempt's span as the active span. */
  run(call: () => void): void;
  end(outcome: AttemptOutcome, error: unknown): void;
};

/** Traces steps and invocations in the executor. Spans are created only if an OpenTelemetry SDK is registered there. */
export class ActorTracer {
  /** The span of the running step. It is stored here so that `interrupted` can end it. */
  #span: Span | undefined;

  /** @param run executes the step. It receives the step's trace context (W3C Trace Context), if tracing is enabled */
  step(name: string, cause: Cause, run: (traceparent?: string) => LiveResult): LiveResult {
    if (isInspection(cause) || getTracer() === undefined) return run();
    const [type, id] = splitName(name);
    const span = startSpan(`step ${type}`, parseTraceparent(cause.traceparent))!;
    this.#span = span;
    const result = runInSpan(span, () => run(formatTraceparent(span)));
    if (span.isRecording()) {
      const { event } = result;
      const { row } = writesOf(result);
      span.setAttributes({
        ...buildAttributes(type, id),
        'actorum.cause': cause.type,
        ...(typeof event?.type === 'string' && { 'actorum.event': event.type }),
        ...(row && { 'actorum.state': stateText(parseValue(row)) }),
        ...(result.kind === 'refused' && { 'actorum.refusal': result.error.text }),
      });
    }
    this.#endStep(result.failure?.text);
    return result;
  }

  interrupted(): void {
    this.#endStep('the step was interrupted at its deadline');
  }

  /** Starts the span of one attempt of an invocation. */
  attempt(
    name: string,
    key: string,
    source: string,
    { attempts, traceparent }: Invocation,
  ): TracedAttempt | undefined {
    const span = startSpan(`invoke ${source}`, parseTraceparent(traceparent));
    if (span === undefined) return undefined;
    span.setAttributes({
      ...buildAttributes(...splitName(name)),
      'actorum.invocation.key': key,
      'actorum.invocation.attempt': attempts,
    });
    return {
      traceparent: formatTraceparent(span),
      run: (call) => runInSpan(span, call),
      end(outcome, error) {
        span.setAttribute('actorum.invocation.outcome', outcome);
        endSpan(span, outcome === 'rejected' || outcome === 'timeout' ? describeError(error) : undefined);
      },
    };
  }

  #endStep(failure: string | undefined): void {
    if (this.#span !== undefined) endSpan(this.#span, failure);
    this.#span = undefined;
  }
}

/**
 * Calls `request` inside a new span. The trace context is forwarded to the node that owns the actor, even if this node
 * has no OpenTelemetry SDK.
 * @param headers the HTTP request headers, or null for a direct call to an embedded node
 */
export function traceRequest<Result extends { readonly outcome: ClientOutcome }>(
  op: ActorOperation,
  headers: { readonly [name: string]: unknown } | null,
  request: (op: ActorOperation) => Promise<Result>,
): Promise<Result> {
  const remoteParent = parseTraceparent(headers?.traceparent);
  if (getTracer() === undefined)
    return request(remoteParent === undefined ? op : { ...op, traceparent: headers?.traceparent as string });
  // Use the active span as the parent only if HTTP instrumentation created it for this request. Any other active span
  // is left over from node startup.
  const active = trace.getActiveSpan();
  const activeContext = active?.spanContext();
  const isActiveSpanOfRequest =
    headers === null ||
    (remoteParent === undefined ? active?.isRecording() : activeContext?.traceId === remoteParent.traceId);
  const kind = headers === null || isActiveSpanOfRequest ? SpanKind.INTERNAL : SpanKind.SERVER;
  const span = startSpan(
    `${op.type} ${op.actor}`,
    isActiveSpanOfRequest ? activeContext : remoteParent,
    kind,
  )!;
  span.setAttributes(buildAttributes(op.actor, op.id));
  const traceparent = formatTraceparent(span);
  return request(traceparent === undefined ? op : { ...op, traceparent }).then((response) => {
    endSpan(span, response.outcome.type === 'error' ? response.outcome.text : undefined);
    return response;
  });
}

/** Returns the tracer, or undefined if no OpenTelemetry SDK has been registered. */
function getTracer(): Tracer | undefined {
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
  return getTracer()?.startSpan(
    name,
    { kind },
    parent ? trace.setSpanContext(ROOT_CONTEXT, parent) : ROOT_CONTEXT,
  );
}

function runInSpan<T>(span: Span, call: () => T): T {
  return context.with(trace.setSpan(ROOT_CONTEXT, span), call);
}

function endSpan(span: Span, failure: string | undefined): void {
  if (failure !== undefined) span.setStatus({ code: SpanStatusCode.ERROR, message: failure });
  span.end();
}

function buildAttributes(type: string, id: string): Attributes {
  return { 'actorum.actor.type': type, 'actorum.actor.id': id };
}

/** Matches a `traceparent` header (W3C Trace Context, section 3.2). Versions after 00 may have extra fields. */
const TRACEPARENT_PATTERN =
  /^(?:00(?=.{53}$)|(?!00|ff)[\da-f]{2})-([\da-f]{32})-([\da-f]{16})-([\da-f]{2})(?:-.{0,200})?$/;

function parseTraceparent(traceparent: unknown): SpanContext | undefined {
  if (typeof traceparent !== 'string') return undefined;
  const [, traceId = '', spanId = '', flags = ''] = TRACEPARENT_PATTERN.exec(traceparent) ?? [];
  const parent = { traceId, spanId, traceFlags: Number.parseInt(flags, 16), isRemote: true };
  return isSpanContextValid(parent) ? parent : undefined;
}

function formatTraceparent(span: Span): string | undefined {
  const spanContext = span.spanContext();
  if (!isSpanContextValid(spanContext)) return undefined;
  return `00-${spanContext.traceId}-${spanContext.spanId}-${spanContext.traceFlags.toString(16).padStart(2, '0')}`;
}
