/** Authentication and tracing of a sync over a stream. */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { Transform } from 'node:stream';
import { trace } from '@opentelemetry/api';
import { TracerProvider } from '@opentelemetry/sdk-trace';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { memoryIdentity } from '../../../src/features/memory/index.ts';
import { openMemory, readCard, sharing, syncOverStream } from '../../../src/entry/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { skein } from '../../surfaces/cli/fake.ts';

async function replica(text) {
  const options = { home: temporaryDirectory('sync-auth') };
  const memory = await openMemory(options);
  await memory.learn({ text });
  await memory.close();
  const secret = async () => Buffer.from((await memoryIdentity(options)).secret).toString('hex');
  return { options, card: memory.card, key: readCard(memory.card).key, secret };
}

const unchanged = (chunk) => chunk;
const inGreeting = (fields) => (chunk, i) =>
  i === 0 ? `${JSON.stringify({ ...JSON.parse(chunk), ...fields })}\n` : chunk;

/**
 * `up` and `down` edit each write of the asking and of the serving side. A side's outcome is its
 * result or its error message.
 */
async function sync(a, b, { asks = {}, serves = {}, up = unchanged, down = unchanged } = {}) {
  const wire = (edit, seen = []) =>
    Object.assign(
      new Transform({
        transform: (chunk, _, done) => done(null, edit(chunk, seen.push(chunk) - 1)),
      }),
      { seen },
    );
  const [there, back] = [wire(up), wire(down)];
  const side = ({ options }, readable, writable, role, hooks) =>
    syncOverStream({ readable, writable }, options, sharing(options), role, {
      pair: true,
      ...hooks,
    }).catch((error) => error.message);
  const [asked, served] = await Promise.all([
    side(a, back, there, 'asks', asks),
    side(b, there, back, 'serves', serves),
  ]);
  return { asked, served, revealed: back.seen.join('') };
}

describe('a sync over a stream', { timeout: 120_000 }, () => {
  let [a, b] = [];
  beforeEach(async ({ annotate }) => {
    await annotate('opens two stores several times');
    [a, b] = [await replica('one'), await replica('two')];
  }, 120_000);

  it("authenticates both peers by their keys, and shares the memory's secret if they trust each other", async () => {
    const { asked, served } = await sync(a, b, {
      asks: { trust: [b.card] },
      serves: { trust: [a.card.replace('@', '-program@')] },
    });
    expect(asked).toMatchObject({
      authenticated: true,
      key: b.key,
      results: [{ outcome: 'merged' }],
    });
    expect(served).toMatchObject({ authenticated: true, key: a.key });
    expect(await a.secret()).toBe(await b.secret());
  });

  it('gives no scopes or secret to a peer that matches no trusted identity card', async () => {
    for (const trust of [[], [b.card], [a.card.replace('@host:', '@host:other-')]]) {
      const { asked, served, revealed } = await sync(a, b, { serves: { trust } });
      expect(asked).toContain('does not trust this memory');
      expect(served).toContain('matches no trusted card');
      expect(revealed).not.toMatch(new RegExp(`scopes|${await b.secret()}`));
    }
  });

  it('rejects a handshake with a key that the peer does not hold, or with a bad session key', async () => {
    expect((await sync(a, b, { up: inGreeting({ key: b.key }) })).served).toContain(
      'did not prove',
    );
    for (const ephemeral of [null, 'x', '0'.repeat(64)]) {
      expect((await sync(a, b, { up: inGreeting({ ephemeral }) })).served).toContain(
        'invalid session key',
      );
    }
  });

  it('fails if the scopes are changed, or a frame is changed or repeated', async () => {
    for (const up of [
      (chunk, i) => (i === 2 ? String(chunk).replace('"only":false', '"only":true') : chunk),
      (chunk, i) => (i === 4 ? chunk.map((byte, at) => (at === 2 ? byte ^ 1 : byte)) : chunk),
      (chunk, i) => (i === 3 ? Buffer.concat([chunk, chunk]) : chunk),
    ]) {
      expect((await sync(a, b, { up })).served).toContain('changed in transit');
    }
  });

  it('refuses a peer that does not offer to prove its key, whatever it trusts', async () => {
    const stripped = {
      up: inGreeting({ ephemeral: undefined }),
      down: inGreeting({ ephemeral: undefined }),
    };
    for (const trust of [[a.card], 'any']) {
      expect((await sync(a, b, { ...stripped, serves: { trust } })).served).toContain(
        'cannot prove its key',
      );
    }
  });

  it('accepts only known keys from another machine by default', async () => {
    const server = createServer().listen(0, '127.0.0.1');
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    const side = ({ options }, socket, role, hooks) =>
      syncOverStream({ readable: socket, writable: socket }, options, sharing(options), role, {
        pair: true,
        ...hooks,
      }).catch((error) => error.message);
    const serve = async (peer, hooks) => {
      const asked = side(peer, connect(server.address().port, '127.0.0.1'), 'asks');
      const [socket] = await once(server, 'connection');
      Object.defineProperty(socket, 'remoteAddress', { value: '192.0.2.1' });
      return (await Promise.all([side(b, socket, 'serves', hooks), asked]))[0];
    };
    expect(await serve(a)).toContain('matches no trusted card');
    expect(await serve(a, { trust: 'any' })).toMatchObject({ key: a.key });
    expect(await serve(a)).toMatchObject({ key: a.key, authenticated: true });
    expect(await serve(await replica('three'))).toContain('matches no trusted card');
  });

  it('from the CLI accepts only the peer that --trust names, and records both sides in one OpenTelemetry trace', async () => {
    const spans = {};
    const onEnd = (span) => (spans[span.name] = span);
    trace.setGlobalTracerProvider(
      new TracerProvider({ spanProcessors: [{ onStart() {}, onEnd, forceFlush: async () => {} }] }),
    );
    onTestFinished(() => trace.disable());
    const run = (card) =>
      skein(
        ['memory', 'sync', b.options.home, '--home', a.options.home, '--trust', card, '--pair'],
        { tty: 'none' },
      ).done;
    expect((await run('nonsense')).code).toBe(2);
    expect((await run(a.card)).code).toBe(4);
    expect(spans['sync memory'].status.message).toContain('matches no trusted card');
    expect(JSON.parse((await run(b.card)).out)).toMatchObject({ authenticated: true, key: b.key });
    expect(spans['serve memory'].parentSpanContext.spanId).toBe(
      spans['sync memory'].spanContext().spanId,
    );
    expect(spans['serve memory'].attributes).toMatchObject({
      'skein.sync.key': a.key,
      'skein.sync.scopes': 1,
    });
  });
});
