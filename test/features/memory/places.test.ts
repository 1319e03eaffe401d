import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { describe, expect, it } from 'vitest';
import { type Memory, openMemory, sharing } from '../../../src/entry/index.ts';
import { dropScope } from '../../../src/features/memory/open.ts';
import { memory } from '../../../src/core/contracts/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { transferredBytes, filesContaining, syncReplicas as meetOver } from './meet.ts';

const syncReplicas = (a: string, b: string) =>
  meetOver({ home: a, agent: ann }, { home: b, agent: ann }, [['agent/ann'], []]);

const ann = 'agent:memory/ann';

async function learn(home: string, text: string, object: string): Promise<void> {
  const opened = await openMemory({ home, agent: ann });
  const answer = await opened.say(memory.LearnIntent, {
    text,
    subject: 'node',
    relation: 'is',
    object,
  });
  expect(answer).toMatchObject({ ok: true, scope: 'agent/ann' });
  await opened.close();
}

it("recall still works when the host's idempotency key table is full", async () => {
  const full = await openMemory({
    home: temporaryDirectory('full'),
    agent: ann,
    idempotencyKeysMax: 16,
  });
  for (let n = 0; n < 12; n++) await full.learn({ text: `lesson ${n}` });
  expect((await full.recall({ text: 'lesson' })).found.length).toBeGreaterThan(0);
  await full.close();
});

describe('replicas in two state directories', () => {
  it('sync over a socket, and converge once either resolves a conflict', async ({ annotate }) => {
    await annotate('opens each store several times');
    const [a, b] = [temporaryDirectory('a'), temporaryDirectory('b')];
    await learn(a, 'the build needs node 24', '24');
    await learn(b, 'the build needs node 22', '22');
    const alone = await openMemory({ home: a, agent: ann });
    await alone.learn({ text: 'of this conversation alone', scope: 'instance' });
    await alone.learn({ text: 'what I went through', type: 'episodic' });
    await alone.close();
    expect((await syncReplicas(a, b)).results).toMatchObject([
      { scope: 'agent/ann', outcome: 'merged', conflicts: 1 },
    ]);
    const bytes = Buffer.concat(transferredBytes).toString('latin1');
    expect(bytes).toContain('the build needs node 22');
    expect(bytes).not.toMatch(/conversation alone|went through|instance/);
    const here = await openMemory({ home: a, agent: ann });
    const [conflict] = await here.conflicts();
    expect(conflict!.sides.map(({ text }) => text).toSorted()).toEqual([
      '22: the build needs node 22',
      '24: the build needs node 24',
    ]);
    const side = conflict!.sides.findIndex(({ text }) => text.startsWith('24'));
    expect(
      await here.govern(memory.ResolveIntent, { conflict: conflict!.id, verdict: { side } }),
    ).toMatchObject({ ok: true });
    await here.close();
    await syncReplicas(a, b);
    const there = await openMemory({ home: b, agent: ann });
    expect(await there.conflicts()).toEqual([]);
    expect((await there.recall({ text: 'build' })).found.map(({ text }) => text)).toEqual([
      'the build needs node 24',
    ]);
    await there.close();
    // A third one hears from the first what the second one said.
    const c = temporaryDirectory('c');
    const { results } = await meetOver({ home: c, agent: ann }, { home: a, agent: ann }, [
      [],
      sharing({ home: a, agent: ann }),
    ]);
    expect(results).toMatchObject([{ scope: 'agent/ann', outcome: 'clean', conflicts: 0 }]);
  });

  it('deliver shared memories, statements and questions once they connect', async ({
    annotate,
  }) => {
    await annotate('opens each store several times');
    const ben = 'agent:memory/ben';
    const [a, b] = [
      { home: temporaryDirectory('a'), agent: ann },
      {
        home: temporaryDirectory('b'),
        agent: ben,
        onAsked: (from: string, question: string) => `${from}: ${question} No.`,
      },
    ];
    const meetAs = (settles?: (opened: Memory) => Promise<boolean>) =>
      meetOver(a, b, [sharing(a), sharing(b)], settles);
    const there = await openMemory(b);
    await there.learn({ text: 'ben is here' });
    await there.close();
    expect((await meetAs()).results).toEqual([]);
    const here = await openMemory(a);
    const id = await here.learn({ text: 'ask eve@example.com about the lease' });
    await here.share([id], ben, { transform: { personal: true } });
    await here.tell(ben, 'the cache is cold');
    await here.close();
    let answer: string | null = null;
    await meetAs(async (opened) => {
      answer = await opened.ask(ben, 'Is it warm?', 5000);
      return false;
    });
    expect(answer).toBe(`${ann}: Is it warm? No.`);
    const after = await openMemory(b);
    const offers = await after.offers();
    expect(offers).toMatchObject([
      { from: ann, engrams: [{ text: 'ask [redacted] about the lease' }] },
    ]);
    await after.accept(offers[0]!, 700);
    const { found } = await after.recall({ text: 'lease cache', scopes: ['agent'] });
    expect(found.map(({ text }) => text).toSorted()).toEqual([
      'ask [redacted] about the lease',
      'the cache is cold',
    ]);
    expect(await after.scopes(), 'nothing that ann knows for herself').toEqual([
      'agent/ben',
      'instance/ben/main',
    ]);
    await after.close();
    expect(filesContaining(b.home, 'eve@example.com')).toEqual([]);
    // What is forgotten is offered no more.
    const giving = await openMemory(a);
    const secret = await giving.learn({ text: 'the anemone is at quay 4' });
    await giving.share([secret, id], ben);
    await giving.close();
    await meetAs();
    expect(filesContaining(b.home, 'anemone').length).toBeGreaterThan(0);
    const forgetting = await openMemory(a);
    await forgetting.erase(secret);
    await forgetting.close();
    await meetAs();
    expect(filesContaining(b.home, 'anemone')).toEqual([]);
    // Asking for it is not enough, and what both name they share from then on.
    const asks = { scopes: ['agent/ann'], only: false };
    expect((await meetOver(b, a, [() => asks, sharing(a)])).results).toEqual([]);
    expect((await meetOver(b, a, [() => asks, () => asks])).results).toMatchObject([
      { scope: 'agent/ann', outcome: 'clean' },
    ]);
    expect((await meetAs()).results).toMatchObject([{ scope: 'agent/ann', outcome: 'clean' }]);
    // Until one of them wants it no more.
    expect(await dropScope(b, 'agent/ann')).toBeGreaterThan(0);
    expect((await meetAs()).results).toEqual([]);
    const without = await openMemory(b);
    expect(await without.scopes()).not.toContain('agent/ann');
    await without.close();
  });

  it('refuse to sync a region-restricted scope outside its region', async ({ annotate }) => {
    await annotate('opens each store several times');
    const place = (name: string, region?: string) => ({
      home: temporaryDirectory(name),
      agent: ann,
      ...(region === undefined ? {} : { config: { region } }),
    });
    const [a, b, c] = [place('a', 'eu'), place('b'), place('c', 'eu')];
    const here = await openMemory(a);
    const settings = { region: 'eu', factor: 3, partition: { by: 'type' } } as const;
    await here.govern(memory.ReplicateIntent, { scope: 'agent/ann', replicas: [], ...settings });
    await here.learn({ text: 'patient zero lives in Graz' });
    await here.close();
    const refused = {
      outcome: 'refused',
      detail: expect.stringMatching(
        /^agent\/ann\S* is restricted to region eu, but .* in no region$/,
      ) as string,
    };
    for (const [asks, serves] of [
      [a, b],
      [b, a],
    ] as const) {
      const { results } = await meetOver(asks, serves, [sharing(asks), sharing(serves)]);
      expect(results).toMatchObject([refused, refused]);
    }
    expect(filesContaining(b.home, 'patient zero')).toEqual([]);
    expect((await meetOver(c, a, [sharing(c), sharing(a)])).results).toMatchObject([
      { outcome: 'clean' },
      { outcome: 'clean' },
    ]);
    const there = await openMemory(c);
    expect((await there.recall({ text: 'patient' })).found).toHaveLength(1);
    await there.close();
    expect(
      (await meetOver(c, b, [sharing(c), sharing(b)])).results,
      'nor by way of another',
    ).toMatchObject([refused, refused]);
    const again = await openMemory(a);
    expect(
      await again.say(memory.LearnIntent, { text: 'patient one' }),
      'it has its parts',
    ).toMatchObject({
      scope: 'agent/ann|semantic',
    });
    await again.close();
  });

  it('sync the scope that all agents share even if it is partitioned by memory type', async ({
    annotate,
  }) => {
    await annotate('opens each store several times');
    const [a, b] = ['ann', 'ben'].map((name) => ({
      home: temporaryDirectory(name),
      agent: `agent:memory/${name}`,
    }));
    const here = await openMemory(a!);
    await here.govern(memory.ReplicateIntent, {
      scope: 'universal',
      replicas: [],
      partition: { by: 'type' },
    });
    await here.learn({ text: 'the port is 80', scope: 'universal' });
    expect(await here.recall({ text: 'port' })).toMatchObject({
      found: [{ scope: 'universal|semantic' }],
      gaps: [],
    });
    await here.close();
    await meetOver(a!, b!, [sharing(a!), sharing(b!)]);
    const there = await openMemory(b!);
    expect((await there.recall({ text: 'port' })).found).toMatchObject([
      { text: 'the port is 80' },
    ]);
    await there.close();
  });

  it('keep every acknowledged write when the process is killed at any point', async ({
    annotate,
  }) => {
    await annotate('starts a process and kills it');
    const home = temporaryDirectory('killed');
    const child = spawn(
      process.execPath,
      [new URL('./learner.ts', import.meta.url).pathname, home],
      {
        stdio: ['ignore', 'pipe', 'inherit'],
      },
    );
    let said = '';
    child.stdout.on('data', (chunk: Buffer) => {
      said += chunk.toString();
      if (said.split('\n').length > 40) child.kill('SIGKILL');
    });
    await once(child, 'close');
    const acknowledged = said.split('\n').slice(0, -1);
    const opened = await openMemory({ home, agent: ann });
    const texts = new Set(opened.engrams().map(({ text }) => text));
    expect(acknowledged.filter((text) => !texts.has(text))).toEqual([]);
    expect(texts.size - acknowledged.length, 'what was under way').toBeLessThanOrEqual(8);
    expect(await opened.say(memory.LearnIntent, { text: 'and goes on' })).toMatchObject({
      ok: true,
    });
    await opened.close();
  });
});
