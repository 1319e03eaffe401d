// A program that registers its own tracer provider.
import { context, SpanKind, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import { TracerProvider } from '@opentelemetry/sdk-trace';
import { expect, it, onTestFinished, vi } from 'vitest';
import {
  a2a,
  agent,
  aiUsage,
  command,
  connectFleet,
  defineContract,
  fleet,
  http,
  simulateFleet,
  Type,
  worker,
} from '../../../../src/entry/index.ts';
import { parseTrace } from '../../../../src/core/ports/index.ts';
import { eventually } from '../../../support/poll.ts';
import { newHome, opened } from '../running-fleets.ts';
import { pathsOf, serve } from './collector.ts';

const [TRACE, PARENT] = ['4bf92f3577b34da6a3ce929d0e0e4736', '00f067aa0ba902b7'];
const REMOTE = { traceparent: `00-${TRACE}-${PARENT}-01`, tracestate: 'a=1, b=2' };
const Text = Type.Object({ text: Type.String() });
const [Job, Ask, Done, Out] = ['job', 'ask', 'done', 'out'].map((name) =>
  defineContract(`t.intent.${name}.v1`, Text),
);
const DATA = { text: 'a secret' };
const SEND = `${PARENT} > send t.intent.job.v1`;

function register(hooks = {}) {
  const spans = [];
  const onEnd = (span) => {
    const { traceId, spanId: id, traceState } = span.spanContext();
    const { name, attributes, parentSpanContext, status } = span;
    const error = status.code === 2 ? status.message : null;
    spans.push({
      trace: traceId,
      kind: span.kind,
      id,
      state: traceState?.serialize(),
      parent: parentSpanContext?.spanId,
      name,
      attributes,
      error,
    });
  };
  context.setGlobalContextManager(new AsyncLocalStorageContextManager());
  trace.setGlobalTracerProvider(
    new TracerProvider({ spanProcessors: [{ onStart() {}, onEnd, ...hooks }] }),
  );
  onTestFinished(() => (trace.disable(), context.disable()));
  return spans;
}

const own = (name, run = (): unknown => null) =>
  trace.getTracer('test').startActiveSpan(name, async (span) => {
    try {
      return await run();
    } finally {
      span.end();
    }
  });

function desk() {
  const work = agent('work', { offers: [Job], outputs: [Done] }, async (job, ctx) => {
    await ctx.step('draft', () =>
      own('chat', () =>
        ctx.spend({ ...aiUsage({ inputTokens: 10, outputTokens: 2 }), model: 'm1', provider: 'p' }),
      ),
    );
    await ctx.step('check', () => ctx.spend({ inputTokens: 5, usd: 0.5 }));
    await ctx.call(Ask, job);
    ctx.emit(Done, job);
  });
  const answer = agent('answer', { offers: [Ask] }, (_, ctx) =>
    ctx.step('look', () => {
      if (ctx.attempt === 1) throw new RangeError('not yet');
    }),
  );
  const close = agent('close', { inputs: [Done], outputs: [Out] }, (done, ctx) =>
    ctx.emit(Out, done),
  );
  return fleet({ name: 'desk', agents: [work, answer, close] });
}

it('one trace follows a message through steps, a call, a retry and an emitted message', async () => {
  const [spans, events, definition] = [register(), [], desk()];
  const app = await opened(definition, { onEvent: (event) => void events.push(event) });
  const { id } = await own('request', () => app.send(Job, DATA));
  await app.settled();
  const work = 'request > send t.intent.job.v1 > invoke_agent work';
  expect(pathsOf(spans)).toEqual([
    'request',
    'request > send t.intent.job.v1',
    work,
    work,
    `${work} > invoke_agent answer`,
    `${work} > invoke_agent answer`,
    `${work} > invoke_agent answer > step look`,
    `${work} > invoke_agent answer > step look`,
    `${work} > invoke_agent close`,
    `${work} > step check`,
    `${work} > step draft`,
    `${work} > step draft > chat`,
  ]);
  const [first, second] = spans.filter(({ name }) => name === 'invoke_agent work');
  expect(first.kind).toBe(SpanKind.INTERNAL);
  expect(first.attributes).toMatchObject({
    'gen_ai.operation.name': 'invoke_agent',
    'gen_ai.agent.id': 'agent:desk/work',
    'gen_ai.request.model': 'm1',
    'gen_ai.provider.name': 'p',
    'gen_ai.usage.input_tokens': 15,
    'gen_ai.usage.output_tokens': 2,
    'skein.usage.tokens': 17,
    'skein.usage.usd': 0.5,
    'skein.waiting': 'call',
    'messaging.destination.name': Job.type,
    'messaging.message.id': id,
  });
  expect(second.attributes).not.toHaveProperty(['skein.usage.tokens']);
  const failed = spans.filter(({ error }) => error !== null);
  expect(failed.map(({ name, error }) => `${name}: ${error}`)).toEqual(['step look: not yet']);
  expect(failed[0].attributes['error.type']).toBe('RangeError');
  expect(JSON.stringify(spans)).not.toContain(DATA.text);
  const headerOf = (span) => `00-${first.trace}-${span.id}-01`;
  expect(events.find(({ kind }) => kind === 'failed').traceparent).toBe(
    headerOf(spans.find(({ name }) => name === 'invoke_agent answer')),
  );
  expect((await app.outputs())[0].message.traceparent).toBe(
    headerOf(spans.find(({ name }) => name === 'invoke_agent close')),
  );

  await app.close();
  spans.length = 0;
  expect(await definition.replay({ home: app.home })).toMatchObject({ messages: 3, differing: 0 });
  await simulateFleet(definition, {}, async (simulated) => {
    await own('request', () => simulated.call(Job, DATA));
    await simulated.settled();
    expect((await simulated.outputs())[0].message).not.toHaveProperty('traceparent');
  });
  expect(new Set(spans.map(({ name }) => name))).toEqual(new Set(['request', 'chat']));
});

it('the trace of a client survives a restart, a policy gate and a retried dead letter', async () => {
  const [spans, home] = [register(), newHome()];
  const Pay = defineContract('t.intent.pay.v1', Text, { risk: 'gated' });
  let isBroken = true;
  const work = agent('work', { offers: [Job], outputs: [Pay] }, async (job, ctx) => {
    await ctx.step('once', () => 1);
    await ctx.waitForSignal('go');
    ctx.emit(Pay, job);
  });
  const pay = agent('pay', { inputs: [Pay], maxAttempts: 1 }, () => {
    if (isBroken) throw new Error('broken');
  });
  const definition = fleet({
    name: 'desk',
    agents: [work, pay],
    rules: [{ kind: 'message', name: Pay.type }],
  });
  const events = [];
  const before = await opened(definition, { home, onEvent: ({ kind }) => events.push(kind) });
  const { id } = await (await connectFleet({ home })).send(Job, DATA, { key: 'k', ...REMOTE });
  await eventually(() => expect(events).toContain('waiting'));
  await before.close();
  const app = await opened(definition, { home });
  await app.signal(id, 'go');
  await app.settled();
  isBroken = false;
  await app.retry((await app.deadLetters())[0].key);
  await eventually(() =>
    expect(spans.at(-1)).toMatchObject({ name: 'invoke_agent pay', error: null }),
  );
  const run = `${SEND} > invoke_agent work`;
  expect(pathsOf(spans)).toEqual([
    SEND,
    run,
    run,
    `${run} > invoke_agent pay`,
    `${run} > invoke_agent pay`,
    `${run} > step once`,
  ]);
  expect(new Set(spans.map((span) => `${span.trace} ${span.state}`))).toEqual(
    new Set([`${TRACE} a=1,b=2`]),
  );
  expect(await app.send(Job, DATA, { key: 'k' })).toEqual({ id });
  await eventually(() =>
    expect(spans.at(-1).attributes).toMatchObject({
      'skein.duplicate': true,
      'messaging.message.id': id,
    }),
  );
});

it('a message that was stored before tracing was enabled gets one trace for all its later spans', async () => {
  const home = newHome();
  const work = agent('work', { offers: [Job] }, async (_, ctx) => {
    await ctx.waitForSignal('go');
    await ctx.call(Ask, DATA);
    return Object.keys(ctx.message);
  });
  const definition = fleet({
    name: 'desk',
    agents: [work, agent('answer', { offers: [Ask] }, () => 1)],
  });
  const before = await opened(definition, { home });
  const { id } = await before.send(Job, DATA);
  await before.drain();
  const spans = register();
  const app = await opened(definition, { home });
  await app.signal(id, 'go');
  expect(await app.result(id)).not.toContain('traceparent');
  expect(spans.length).toBeGreaterThanOrEqual(3);
  expect(new Set(spans.map((span) => span.trace)).size).toBe(1);
});

it("follows the caller's sampling decision, and does not take a parent span from where the fleet was opened", async () => {
  const spans = register();
  const work = agent('work', { offers: [Job], outputs: [Out] }, async (job, ctx) => {
    await ctx.step('draft', () => own('chat'));
    ctx.emit(Out, job);
  });
  const app = await own('start', () => opened(fleet({ name: 'desk', agents: [work] })));
  await app.call(Job, DATA, { traceparent: `00-${TRACE}-${PARENT}-00` });
  expect(pathsOf(spans)).toEqual(['start']);
  expect((await app.outputs())[0].message.traceparent).toMatch(
    new RegExp(`^00-${TRACE}-.{16}-00$`),
  );
  await (await connectFleet({ home: app.home })).call(Job, DATA);
  await own('request', () => app.call(Job, DATA, { traceparent: 'nonsense' }));
  expect(spans.filter(({ name }) => name.startsWith('send')).map(({ parent }) => parent)).toEqual([
    undefined,
    undefined,
  ]);
  await expect(app.send(Job, DATA, { traceParent: '' })).rejects.toThrow('traceParent');
});

it('ends the span of a handler that ignores its timeout', async () => {
  const spans = register();
  const stuck = Promise.withResolvers();
  const work = agent('work', { offers: [Job], timeoutMs: 500 }, () => stuck.promise);
  await (await opened(fleet({ name: 'desk', agents: [work] }))).send(Job, DATA);
  await eventually(() =>
    expect(spans.find(({ name }) => name === 'invoke_agent work')?.error).toEqual(
      expect.any(String),
    ),
  );
  stuck.resolve();
});

it.each(['onStart', 'onEnd'])(
  'a span processor that throws in %s fails no message',
  async (hook) => {
    const quiet = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
    onTestFinished(() => quiet.mockRestore());
    register({ [hook]: () => JSON.parse('{') });
    const work = agent('work', { offers: [Job], maxAttempts: 1 }, (_, ctx) =>
      ctx.step('one', () => 1),
    );
    expect(await (await opened(fleet({ name: 'desk', agents: [work] }))).call(Job, DATA)).toBe(1);
  },
);

const WORKER = `let outer;
require('readline').createInterface({ input: process.stdin }).on('line', (text) => {
  const { type, id, request, traceparent, tracestate, value } = JSON.parse(text);
  const send = (line) => console.log(JSON.stringify({ id, ...line }));
  if (type === 'message') (outer = [traceparent, tracestate]), send({ type: 'step', request: 1, name: 'inner' });
  if (type === 'run') send({ type: 'spend', outputTokens: 3, model: 'm2' }), send({ type: 'step-done', request, value: traceparent });
  if (type === 'reply') send({ type: 'done', result: [...outer, value] });
});`;

it.each([true, false])(
  'passes the trace context to HTTP, command and worker agents (own provider: %s)',
  async (isTracing) => {
    const spans = isTracing ? register() : [];
    const url = await serve(({ headers }, response) =>
      response.end(JSON.stringify([headers.traceparent, headers.tracestate])),
    );
    const handlers = {
      web: http(url),
      script: command([
        process.execPath,
        '-p',
        'JSON.stringify([process.env.TRACEPARENT, process.env.TRACESTATE])',
      ]),
      helper: worker([process.execPath, '-e', WORKER]),
    };
    const contractOf = (name) => defineContract(name, Text, { result: Type.Array(Type.String()) });
    const agents = Object.entries(handlers).map(([name, handler]) =>
      agent(name, { offers: [contractOf(name)] }, handler),
    );
    const app = await opened(fleet({ name: 'desk', agents }));
    const headerOf = (name) =>
      `00-${TRACE}-${isTracing ? spans.find((span) => span.name === name).id : PARENT}-01`;
    for (const name of Object.keys(handlers)) {
      const [traceparent, tracestate, ...steps] = await app.call(contractOf(name), DATA, REMOTE);
      expect(traceparent).toEqual(headerOf(`invoke_agent ${name}`));
      expect(tracestate.replace(' ', '')).toBe('a=1,b=2');
      expect(steps).toEqual(name === 'helper' ? [headerOf('step inner')] : []);
    }
    if (isTracing) {
      expect(spans.at(-1).attributes).toMatchObject({
        'gen_ai.request.model': 'm2',
        'skein.usage.tokens': 3,
      });
    }
  },
);

it('passes the trace context to an A2A agent', async () => {
  const spans = register();
  const received = [];
  const url = await serve(
    ({ headers }, response) => (received.push(headers.traceparent), response.writeHead(404).end()),
  );
  const remote = agent('remote', { offers: [Job], maxAttempts: 1 }, a2a(url));
  await expect(
    (await opened(fleet({ name: 'desk', agents: [remote] }))).call(Job, DATA, REMOTE),
  ).rejects.toThrow('404');
  expect(received[0]).toBe(`00-${TRACE}-${spans.at(-1).id}-01`);
});

it('accepts only valid W3C trace context headers', () => {
  const { traceparent } = REMOTE;
  const ids = `${TRACE}-${PARENT}`;
  const zeros = [`00-${'0'.repeat(32)}-${PARENT}-01`, `00-${TRACE}-${'0'.repeat(16)}-01`];
  for (const invalid of [
    '',
    `ff-${ids}-01`,
    `00-${ids}-01-x`,
    `00-${ids}`,
    traceparent.toUpperCase(),
    ...zeros,
  ]) {
    expect(parseTrace(invalid, 'a=1'), invalid).toEqual({});
  }
  expect(parseTrace(` 01-${ids}-01-later `)).toEqual({ traceparent });
  expect(parseTrace(traceparent, 'a=1\r\nb: 2')).toEqual({ traceparent });
  expect(parseTrace(traceparent, `a=${'x'.repeat(600)}`)).toEqual({ traceparent });
  expect(parseTrace(traceparent, `a=1,b=${'x'.repeat(600)}`)).toEqual({
    traceparent,
    tracestate: 'a=1',
  });
});
