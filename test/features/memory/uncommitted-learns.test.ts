import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { PendingLearns } from '../../../src/features/fleet/memory/fleet-memory-pending.ts';
import { FleetMemory } from '../../../src/features/fleet/memory/fleet-memory.ts';
import {
  agent,
  defineContract,
  fleet,
  NonRetryableError,
  openMemory,
  Type,
} from '../../../src/entry/index.ts';
import { newHome } from '../fleet/running-fleets.ts';
import { filesHolding } from './erased-text.ts';

const FAR = { timeout: 60_000 };
const Note = defineContract('notes.intent.note.v1', Type.Object({ text: Type.String() }));
const writer = agent('writer', { offers: [Note], maxAttempts: 1 }, (_, ctx) =>
  ctx.learn('the Zorblaxian kettle'),
);
const notes = fleet({ name: 'notes', agents: [writer] });
const pendingIn = (home) => join(home, 'memory', 'fleet-notes.pending');

async function open(home) {
  const app = await notes.open({ home });
  onTestFinished(() => app.close());
  onTestFinished(() => void vi.restoreAllMocks());
  return app;
}

test(
  'forget reports an uncommitted memory that a crash left, which the next start deletes',
  { timeout: 120_000 },
  async () => {
    const home = newHome();
    const memory = await openMemory({ home, host: 'fleet-notes' });
    const [id, other] = [
      await memory.learn({ text: 'the Zorblaxian kettle' }),
      await memory.learn({ text: 'tea' }),
    ];
    mkdirSync(pendingIn(home));
    writeFileSync(
      join(pendingIn(home), 'a'.repeat(64)),
      JSON.stringify({ text: 'the Zorblaxian kettle' }),
    );
    writeFileSync(
      join(pendingIn(home), `${'b'.repeat(64)}.cut`),
      '{"text":"the Zorblaxian kettle","ta',
    );
    const { erased, kept } = await memory.forget([id, other]);
    await memory.close();
    expect(erased).toEqual([id, other]);
    expect(kept).toEqual([
      { id, reason: 'pending', message: expect.stringMatching(/a{64}.*b{64}\.cut/) },
    ]);
    await open(home);
    await expect.poll(() => readdirSync(pendingIn(home)), FAR).toEqual([]);
    expect(filesHolding(home, 'Zorblaxian')).toEqual([]);
  },
);

test(
  'a pending memory is kept while it may commit or is a dead letter, and deleted on cancellation',
  { timeout: 120_000 },
  async () => {
    const app = await open(newHome());
    const learn = vi
      .spyOn(FleetMemory.prototype, 'learn')
      .mockRejectedValue(new NonRetryableError('not now'));
    await app.call(Note, { text: 'dead' });
    await expect.poll(() => app.deadLetters(), FAR).toHaveLength(1);
    learn.mockRestore();

    // This handler waits between storing its request and its commit.
    const original = Object.getOwnPropertyDescriptor(PendingLearns.prototype, 'put').value;
    const gate = Promise.withResolvers();
    vi.spyOn(PendingLearns.prototype, 'put').mockImplementation(async function (...args) {
      await original.apply(this, args);
      await gate.promise;
    });
    const { id } = await app.send(Note, { text: 'cancelled' });
    await expect
      .poll(() => readdirSync(pendingIn(app.home)).filter((name) => name.length === 64), FAR)
      .toHaveLength(2);
    await app.cancel(id);
    gate.resolve();
    await expect.poll(() => readdirSync(pendingIn(app.home)), FAR).toHaveLength(1);

    await app.retry((await app.deadLetters())[0].key);
    await expect.poll(() => readdirSync(pendingIn(app.home)), FAR).toEqual([]);
    expect((await app.memory()).engrams()).toMatchObject([{ text: 'the Zorblaxian kettle' }]);
  },
);
