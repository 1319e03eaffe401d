// The commands with the OTEL_* variables and the official exporter, and the examples of
// docs/reference/monitoring.md#tracing.
import { mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { context, diag, propagation, trace } from '@opentelemetry/api';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { isTracing, startSpan, startTraceExport } from '../../../../src/platform/index.ts';
import { blockOf, blocksOf, scratchProject } from '../../../manual/examples.ts';
import { projectWithAgent } from '../../../manual/run-project.ts';
import { documentOf, jsonLines } from '../running-fleets.ts';
import { pathsOf, startCollector } from './collector.ts';

const guide = blocksOf('docs/guides/monitoring.md');
const page = [
  blockOf(guide, { file: 'fleet.ts' }),
  ...blocksOf('docs/reference/monitoring.md#tracing'),
];
const [TRACE, PARENT] = ['4bf92f3577b34da6a3ce929d0e0e4736', '00f067aa0ba902b7'];
const [SEND, RUN] = ['send app.event.ask.v1', 'send app.event.ask.v1 > invoke_agent answer'];

async function up(command, env = {}) {
  const project = scratchProject();
  project.write(page);
  project.write({
    'without.mjs': `import { registerHooks } from 'node:module';
      registerHooks({ resolve: (name, context, next) => next(name.replace('@opentelemetry/', '@absent/'), context) });`,
  });
  const running = project.start(command, { env });
  await running.waitFor(/"event":"started"/);
  const { id } = await documentOf(project, `skein send ask '{"text":"a secret"}' --wait`);
  const { code, stdout, stderr } = await running.stop();
  expect(code, stdout + stderr).toBe(0);
  return { project, id, lines: jsonLines(stdout) };
}

describe('OpenTelemetry export', { timeout: 180_000 }, () => {
  it('skein up exports its spans when it shuts down, and its logs name the spans', async () => {
    const collector = await startCollector();
    const command = blockOf(guide, { containing: 'OTEL_EXPORTER' }).text.replace(
      'http://localhost:4318',
      collector.url,
    );
    const env = { OTEL_EXPORTER_OTLP_HEADERS: 'x-team=desk', OTEL_BSP_SCHEDULE_DELAY: '9000000' };
    const { project, id, lines } = await up(command.replace('skein up', 'exec skein up'), env);
    expect(pathsOf(collector.spans)).toEqual([SEND, RUN, `${RUN} > step draft`]);
    expect(collector.requests).toMatchObject([
      { url: '/v1/traces', headers: { 'x-team': 'desk' } },
    ]);
    const run = collector.spans.find(({ name }) => name === 'invoke_agent answer');
    expect(run).toMatchObject({
      resource: { 'service.name': 'support' },
      attributes: {
        'messaging.message.id': id,
        'gen_ai.usage.input_tokens': 900,
        'gen_ai.request.model': 'my-model',
      },
    });
    const logged = { event: 'completed', trace_id: run.trace, span_id: run.id };
    expect(lines.find(({ event }) => event === 'completed')).toMatchObject(logged);
    expect((await documentOf(project, 'skein logs support')).events).toMatchObject([logged]);
  });

  it('skein up runs without the OpenTelemetry packages, and says how to install them', async () => {
    const collector = await startCollector();
    const env = { OTEL_EXPORTER_OTLP_ENDPOINT: collector.url };
    const { lines } = await up(
      'NODE_OPTIONS="$NODE_OPTIONS --import ./without.mjs" exec skein up',
      env,
    );
    const hint = blockOf(page, { containing: 'npm install' }).text.replaceAll(/\s*\\\n\s*/g, ' ');
    expect(lines[0]).toMatchObject({
      level: 'warn',
      event: 'tracing',
      message: expect.stringContaining(hint.trim()),
    });
    expect(JSON.stringify(lines)).not.toContain('trace_id');
    expect(collector.requests).toEqual([]);
  });

  it("a program's own tracer provider gets the spans", async () => {
    const project = scratchProject();
    project.write(page);
    mkdirSync(join(project.directory, 'node_modules'), { recursive: true });
    const packages = fileURLToPath(
      new URL('../../../../node_modules/@opentelemetry', import.meta.url),
    );
    symlinkSync(packages, join(project.directory, 'node_modules/@opentelemetry'));
    const { stdout, stderr } = await project.run(blockOf(page, { file: 'main.ts' }));
    expect(stdout, stderr).toBe(
      blockOf(page, { language: 'text', heading: 'In your own program' }).text,
    );
  });

  it('skein run exports its tasks and attempts below TRACEPARENT', async () => {
    const collector = await startCollector();
    const project = projectWithAgent(
      '- [ ] Write the parser (id: parser)\n',
      '*) echo parser > parser.txt ;;',
    );
    const env = {
      OTEL_EXPORTER_OTLP_ENDPOINT: collector.url,
      TRACEPARENT: `00-${TRACE}-${PARENT}-01`,
    };
    const { code, stderr } = await project.run('skein run tasks.md --agent claude', { env });
    expect(code, stderr).toBe(0);
    const root = `${PARENT} > invoke_workflow run`;
    expect(pathsOf(collector.spans)).toEqual([
      root,
      `${root} > task parser`,
      `${root} > task parser > invoke_agent claude`,
    ]);
    expect(collector.spans.find(({ name }) => name === 'invoke_agent claude')).toMatchObject({
      trace: TRACE,
      error: null,
      attributes: { 'skein.outcome': 'landed', 'skein.attempt': 1 },
    });
  });
});

describe('the OpenTelemetry environment variables', { timeout: 60_000 }, () => {
  async function start(variables, how) {
    const [collector, warnings] = [await startCollector(how), []];
    for (const [name, value] of Object.entries({
      EXPORTER_OTLP_ENDPOINT: collector.url,
      ...variables,
    })) {
      vi.stubEnv(`OTEL_${name}`, value);
    }
    const flush = await startTraceExport({ 'service.name': 'default' }, (detail) =>
      warnings.push(detail),
    );
    onTestFinished(() => {
      vi.unstubAllEnvs();
      for (const api of [trace, context, propagation, diag]) api.disable();
    });
    return { ...collector, warnings, flush };
  }

  it.each([
    [{ EXPORTER_OTLP_ENDPOINT: '', SERVICE_NAME: 'x' }, []],
    [{ SDK_DISABLED: 'TRUE' }, []],
    [{ TRACES_EXPORTER: 'none' }, []],
    [{ TRACES_EXPORTER: 'zipkin' }, ['OTEL_TRACES_EXPORTER']],
    [{ EXPORTER_OTLP_PROTOCOL: 'grpc' }, ['gRPC']],
    [{ EXPORTER_OTLP_ENDPOINT: 'localhost:4318' }, ['http or https URL']],
  ])('%j exports nothing', async (variables, expected) => {
    expect((await start(variables)).warnings).toEqual(
      expected.map((text) => expect.stringContaining(text)),
    );
    expect(isTracing()).toBe(false);
  });

  it.each([
    ['', '', [true, false, true], 0],
    ['always_on', '', [true, true, true], 0],
    ['always_off', '', [false, false, false], 0],
    ['traceidratio', '0', [false, false, false], 0],
    ['parentbased_traceidratio', '0', [false, false, true], 0],
    ['parentbased_traceidratio', '10%', [true, false, true], 1],
    ['jaeger_remote', '', [true, false, true], 1],
  ])(
    'the sampler "%s" with "%s" records a root, an unsampled and a sampled parent: %j',
    async (name, ratio, recorded, count) => {
      const { warnings } = await start({ TRACES_SAMPLER: name, TRACES_SAMPLER_ARG: ratio });
      const parents = [
        {},
        ...['00', '01'].map((flags) => ({ traceparent: `00-${TRACE}-${PARENT}-${flags}` })),
      ];
      expect(parents.map((parent) => startSpan('x', 'internal', parent).isRecording)).toEqual(
        recorded,
      );
      expect(warnings).toHaveLength(count);
    },
  );

  it('the flush waits for a batch that is in flight', async () => {
    const { spans, flush } = await start({ BSP_MAX_EXPORT_BATCH_SIZE: '1' });
    startSpan('x', 'internal', {}).end();
    // So that a slow machine does not reach the limit of the flush.
    vi.useFakeTimers({ toFake: ['setTimeout'] });
    await flush().finally(() => vi.useRealTimers());
    expect(spans).toHaveLength(1);
  });

  it('a collector that never answers gets a bounded queue, and does not hold up shutdown', async () => {
    const limits = {
      BSP_MAX_QUEUE_SIZE: '8',
      BSP_MAX_EXPORT_BATCH_SIZE: '8',
      EXPORTER_OTLP_TIMEOUT: '1000',
    };
    const { spans, warnings, flush } = await start(
      { ...limits, SERVICE_NAME: 'named' },
      { status: null },
    );
    for (let n = 0; n < 1000; n++) startSpan('x', 'internal', {}).end();
    await flush();
    expect(warnings).toContainEqual(expect.stringContaining('the last spans were not exported'));
    await vi.waitFor(() => expect(spans.length).toBeGreaterThan(0), { timeout: 50_000 });
    expect(new Set(spans.map(({ id }) => id)).size).toBeLessThanOrEqual(16);
    expect(spans[0].resource['service.name']).toBe('named');
  });
});
