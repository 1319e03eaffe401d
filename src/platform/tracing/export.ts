/**
 * Exports the spans of a command over OTLP/HTTP when the standard `OTEL_*` variables ask for it.
 * Those variables are often set for other programs, so a problem with them is a warning and never
 * stops the command.
 */
import { readFileSync } from 'node:fs';
import type { Agent } from 'node:http';
import { hostname } from 'node:os';
import type * as Sdk from '@opentelemetry/sdk-trace';
import { errorMessage } from '../../core/kernel/index.ts';
import { type Attributes, flushSpans, isTracing } from './spans.ts';

const PACKAGES = [
  'api',
  'context-async-hooks',
  'core',
  'exporter-trace-otlp-proto',
  'resources',
  'sdk-trace',
];
// How long to wait for the last spans at exit. Added to a fleet's default shutdown time, it fits
// within the 30 s that Kubernetes allows.
const FLUSH_MS = 3_000;
const WARN_AGAIN_MS = 60_000;

type Warn = (detail: string) => void;

/**
 * Registers a tracer provider if an export is requested and the process has none yet. `resource`
 * has default resource attributes, which the `OTEL_*` variables override. Returns a function to
 * call before the process ends, which flushes the spans and never rejects.
 */
export async function startTraceExport(
  resource: Attributes,
  warn: Warn,
): Promise<() => Promise<void>> {
  let exporter: Sdk.SpanExporter | undefined;
  try {
    if (!isTracing() && isExportRequested()) exporter = await registerProvider(resource, warn);
  } catch (error) {
    warn(`traces are not exported: ${errorMessage(error)}`);
  }
  return async () => {
    if (!isTracing()) return;
    const timeout = Promise.withResolvers<void>();
    const timer = setTimeout(
      timeout.reject,
      FLUSH_MS,
      new Error(`the collector has not taken them within ${FLUSH_MS / 1000} s`),
    );
    // The provider does not wait for a batch in flight.
    const flushed = flushSpans().then(() => exporter?.forceFlush?.());
    await Promise.race([flushed, timeout.promise]).catch((error: unknown) =>
      warn(`the last spans were not exported: ${describe(error)}`),
    );
    clearTimeout(timer);
  };
}

/**
 * A custom agent replaces the exporter's own, so it needs the certificates that the exporter would
 * read.
 */
async function proxyOptions(): Promise<{ httpAgentOptions?: (protocol: string) => Agent }> {
  const { createProxyAgent } = await import('../../runtime/embedded/proxy/clients.ts');
  const plain = createProxyAgent('http:', { keepAlive: true });
  if (plain === undefined) return {};
  const read = (name: string): Buffer | undefined => {
    const path = variable(`EXPORTER_OTLP_TRACES_${name}`) ?? variable(`EXPORTER_OTLP_${name}`);
    return path === undefined ? undefined : readFileSync(path);
  };
  const secure = createProxyAgent('https:', {
    keepAlive: true,
    ca: read('CERTIFICATE'),
    cert: read('CLIENT_CERTIFICATE'),
    key: read('CLIENT_KEY'),
  })!;
  return { httpAgentOptions: (protocol) => (protocol === 'https:' ? secure : plain) };
}

/**
 * Whether the variables request an export. Throws if they name an exporter, a protocol or an
 * endpoint that is not supported.
 */
function isExportRequested(): boolean {
  const exporters = variable('TRACES_EXPORTER')
    ?.toLowerCase()
    .split(/\s*,\s*/);
  const endpoint = variable('EXPORTER_OTLP_TRACES_ENDPOINT') ?? variable('EXPORTER_OTLP_ENDPOINT');
  if (variable('SDK_DISABLED')?.toLowerCase() === 'true' || exporters?.includes('none') === true) {
    return false;
  }
  if (exporters === undefined && endpoint === undefined) return false;
  if (exporters?.includes('otlp') === false) {
    throw new Error('OTEL_TRACES_EXPORTER must be otlp or none');
  }
  if (
    (
      variable('EXPORTER_OTLP_TRACES_PROTOCOL') ?? variable('EXPORTER_OTLP_PROTOCOL')
    )?.toLowerCase() === 'grpc'
  ) {
    throw new Error(
      "gRPC is not supported: set OTEL_EXPORTER_OTLP_TRACES_PROTOCOL=http/protobuf, and use the collector's HTTP port",
    );
  }
  if (endpoint !== undefined && !/^https?:$/.test(URL.parse(endpoint)?.protocol ?? '')) {
    throw new Error(
      'the OTLP endpoint must be an http or https URL, such as http://localhost:4318',
    );
  }
  return true;
}

async function registerProvider(defaults: Attributes, warn: Warn): Promise<Sdk.SpanExporter> {
  const [api, hooks, core, otlp, resources, sdk] = await Promise.all([
    import('@opentelemetry/api'),
    import('@opentelemetry/context-async-hooks'),
    import('@opentelemetry/core'),
    import('@opentelemetry/exporter-trace-otlp-proto'),
    import('@opentelemetry/resources'),
    import('@opentelemetry/sdk-trace'),
  ]).catch((cause: unknown) => {
    throw new Error(
      `run npm install ${PACKAGES.map((name) => `@opentelemetry/${name}`).join(' ')}`,
      { cause },
    );
  });
  const ignore = (): void => {};
  const warnSometimes = throttled(warn); // the SDK reports dropped spans through this logger
  api.diag.setLogger(
    { error: warnSometimes, warn: warnSometimes, info: ignore, debug: ignore, verbose: ignore },
    { logLevel: api.DiagLogLevel.WARN, suppressOverrideMessage: true },
  );
  const warnOfFailure = throttled(warn);
  core.setGlobalErrorHandler((error) =>
    warnOfFailure(`spans were not exported: ${describe(error)}`),
  );
  const defaultAttributes = { 'host.name': hostname(), 'process.pid': process.pid, ...defaults };
  const resource = resources
    .defaultResource()
    .merge(resources.resourceFromAttributes(defaultAttributes))
    .merge(
      resources.detectResources({
        detectors: [resources.resourceAttributesEnvDetector, resources.serviceNameEnvDetector],
      }),
    );
  const exporter = new otlp.OTLPTraceExporter(await proxyOptions());
  const processor = new sdk.BatchSpanProcessor({
    exporter,
    maxQueueSize: readCountVariable('BSP_MAX_QUEUE_SIZE', 2_048, warn),
    maxExportBatchSize: readCountVariable('BSP_MAX_EXPORT_BATCH_SIZE', 512, warn),
    scheduledDelayMillis: readCountVariable('BSP_SCHEDULE_DELAY', 5_000, warn),
    exportTimeoutMillis: readCountVariable('BSP_EXPORT_TIMEOUT', 30_000, warn),
  });
  api.context.setGlobalContextManager(new hooks.AsyncLocalStorageContextManager());
  api.propagation.setGlobalPropagator(new core.W3CTraceContextPropagator());
  api.trace.setGlobalTracerProvider(
    new sdk.TracerProvider({
      resource,
      sampler: createSampler(sdk, warn),
      spanProcessors: [processor],
    }),
  );
  return exporter;
}

function createSampler(sdk: typeof Sdk, warn: Warn): Sdk.Sampler {
  const name = variable('TRACES_SAMPLER')?.toLowerCase() ?? 'parentbased_always_on';
  const [, parentBased, kind] =
    /^(parentbased_)?(always_on|always_off|traceidratio)$/.exec(name) ?? [];
  if (kind === undefined) {
    warn(`OTEL_TRACES_SAMPLER=${name} is not supported: using parentbased_always_on`);
  }
  let ratio =
    kind === 'always_off'
      ? 0
      : kind === 'traceidratio'
        ? Number(variable('TRACES_SAMPLER_ARG') ?? 1)
        : 1;
  if (!(ratio >= 0 && ratio <= 1)) {
    warn('OTEL_TRACES_SAMPLER_ARG must be a number from 0 to 1: using 1');
    ratio = 1;
  }
  const root = ratio === 1 ? new sdk.AlwaysOnSampler() : new sdk.TraceIdRatioBasedSampler(ratio);
  return kind !== undefined && parentBased === undefined
    ? root
    : new sdk.ParentBasedSampler({ root });
}

function readCountVariable(name: string, fallback: number, warn: Warn): number {
  const text = variable(name) ?? String(fallback);
  if (/^[1-9]\d{0,8}$/.test(text)) return Number(text);
  warn(`OTEL_${name} must be a positive whole number: using ${fallback}`);
  return fallback;
}

/** Reads `OTEL_<name>` from `process.env`, as the SDK does. An empty variable counts as unset. */
function variable(name: string): string | undefined {
  return process.env[`OTEL_${name}`]?.trim() || undefined;
}

/**
 * Describes an export error. A provider rejects with a list of errors, and a refused connection may
 * have a code but no message.
 */
function describe(thrown: unknown): string {
  const error: unknown = Array.isArray(thrown) ? thrown[0] : thrown;
  const { message, code } = Object(error) as {
    readonly message?: string;
    readonly code?: string | number;
  };
  return message || code?.toString() || errorMessage(error);
}

function throttled(warn: Warn): Warn {
  let last = -Infinity;
  return (detail) => {
    if (performance.now() - last < WARN_AGAIN_MS) return;
    last = performance.now();
    warn(detail);
  };
}
