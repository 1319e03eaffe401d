import { once } from 'node:events';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Cleanups } from '../../../src/features/fleet/mesh/cleanups.ts';
import { remoteTargets } from '../../../src/features/fleet/mesh/gather/gather-remote.ts';
import { GatherSession } from '../../../src/features/fleet/mesh/gather/gather-session.ts';
import {
  agent,
  connectFleet,
  defineContract,
  fleet,
  joinMesh,
  Type,
} from '../../../src/entry/index.ts';
import { main, processSurface } from '../../../src/surfaces/cli/index.ts';
import { newHome, opened } from './running-fleets.ts';

// Its idempotency field must not merge the calls of a gather.
const Vote = defineContract('vote', Type.Object({ topic: Type.String() }), {
  result: Type.String(),
  idempotency: 'topic',
});
const tea = { topic: 'tea' };
const FAR = { timeoutMs: 3_600_000 };
const voter = (name, handler = () => name, options = {}) =>
  agent(name, { offers: [Vote], maxAttempts: 1, ...FAR, ...options }, handler);
const names = (outcomes) => outcomes.map(({ member }) => member).toSorted();

/** A handler that waits until its signal is aborted. */
function hanging() {
  const [started, aborted] = [Promise.withResolvers(), Promise.withResolvers()];
  const handler = async (_, { signal }) => {
    started.resolve();
    await once(signal, 'abort');
    aborted.resolve();
    return 'too late';
  };
  return { handler, started: started.promise, aborted: aborted.promise };
}

async function joined(app, options) {
  const members = await joinMesh({ home: app.home, offers: [Vote], ...options });
  onTestFinished(() => members.leave());
  return members;
}

describe.each([
  ['in its process', (app) => app.mesh],
  ['through connectFleet', async ({ home }) => (await connectFleet({ home })).mesh],
])("a fleet's gather %s", (_, meshOf) => {
  it('collects full answers, failing only members that throw, answer invalidly or are forbidden', async () => {
    const heard = [];
    const agents = [
      voter('long', ({ topic }) => topic.repeat(2)),
      voter('throws', () => Promise.reject(new Error('no model'))),
      voter('invalid', () => 7),
      voter('banned'),
      agent('listener', { inputs: [Vote] }, (data) => void heard.push(data)),
    ];
    const policy = 'forbid (principal, action, resource == Resource::"agent:votes/banned");';
    const app = await opened(fleet({ name: 'votes', agents, policy }));
    const answers = {
      wide: (topic) => topic.repeat(3),
      wrong: () => ({}),
      broken: () => Promise.reject(new Error('no key')),
    };
    await joined(app, {
      members: Object.keys(answers),
      answer: ({ topic }, { member }) => answers[member](topic),
    });
    const topic = 'é'.repeat(1_000);
    const result = await (await meshOf(app)).gather(Vote, { topic }, FAR);
    expect(result).toMatchObject({ reached: false, invited: 7, unanswered: [] });
    expect(Object.fromEntries(result.answers.map(({ member, value }) => [member, value]))).toEqual({
      long: topic.repeat(2),
      wide: topic.repeat(3),
    });
    expect(Object.fromEntries(result.failures.map(({ member, error }) => [member, error]))).toEqual(
      {
        throws: expect.stringContaining('no model'),
        invalid: expect.stringContaining('string'),
        banned: expect.stringContaining('forbidden'),
        wrong: expect.stringContaining('string'),
        broken: expect.stringContaining('no key'),
      },
    );
    expect(heard).toEqual([]);
  });

  it('carries requests and answers of megabytes', async () => {
    const echo = ({ topic }) => topic;
    const Essay = defineContract('essay', Type.Object({ topic: Type.String() }), {
      result: Type.String(),
    });
    const app = await opened(
      fleet({ name: 'votes', agents: [agent('a', { offers: [Essay] }, echo)] }),
    );
    await joined(app, { members: ['b', 'c'], offers: [Essay], answer: echo });
    const topic = 'é\n'.repeat(600_000);
    const { answers } = await (await meshOf(app)).gather(Essay, { topic }, FAR);
    expect(answers.map(({ value }) => value === topic)).toEqual([true, true, true]);
  });

  it('returns at the quorum and cancels the rest', async () => {
    const [slowAgent, slowMember] = [hanging(), hanging()];
    const quick = () => Promise.all([slowAgent.started, slowMember.started]).then(() => 'yes');
    const app = await opened(
      fleet({ name: 'votes', agents: [voter('quick', quick), voter('slow', slowAgent.handler)] }),
    );
    await joined(app, { members: ['remote'], answer: slowMember.handler });
    const result = await (await meshOf(app)).gather(Vote, tea, { quorum: { count: 1 }, ...FAR });
    expect(result).toMatchObject({
      reached: true,
      agreed: [{ member: 'quick', value: 'yes' }],
      unanswered: ['slow', 'remote'],
    });
    await Promise.all([slowAgent.aborted, slowMember.aborted, app.settled()]);
    expect(await app.deadLetters()).toEqual([]);
  });

  it('sends a hedged second request only to members that are declared idempotent, and aborts the slower call', async () => {
    const slowOnce = () => {
      const first = hanging();
      let calls = 0;
      return {
        ...first,
        handler: async (data, ctx) => ((calls += 1) === 1 ? first.handler(data, ctx) : 'second'),
      };
    };
    const [inFleet, outside] = [slowOnce(), slowOnce()];
    const app = await opened(
      fleet({
        name: 'votes',
        agents: [voter('safe', inFleet.handler, { idempotent: true }), voter('unsafe')],
      }),
    );
    await joined(app, { members: ['remote'], idempotent: true, answer: outside.handler });
    const { gather } = await meshOf(app);
    const hedge = { budget: 1, afterMs: 0 };
    await expect(gather(Vote, tea, { hedge })).rejects.toThrow('not declared safe for unsafe');
    const { answers, hedges } = await gather(Vote, tea, {
      hedge,
      members: ['safe', 'remote'],
      ...FAR,
    });
    expect(answers.map(({ value }) => value)).toEqual(['second', 'second']);
    expect(hedges).toBe(2);
    await Promise.all([inFleet.aborted, outside.aborted]);
  });

  it('counts a member that leaves as a failure, and refuses bad requests', async () => {
    const slow = hanging();
    const app = await opened(fleet({ name: 'votes', agents: [voter('a')] }));
    const member = await joined(app, {
      members: ['leaves'],
      labels: { tier: 'spot' },
      answer: slow.handler,
    });
    const { gather } = await meshOf(app);
    await expect(gather(Vote, { topic: 1 })).rejects.toMatchObject({ code: 'invalid-data' });
    await expect(gather(Vote.type, { topic: 1 })).rejects.toMatchObject({ code: 'invalid-data' });
    await expect(gather('app.intent.other.v1', {})).rejects.toMatchObject({ code: 'no-members' });
    const result = gather(Vote, tea, { labels: { tier: 'spot' }, ...FAR });
    await slow.started;
    await member.leave();
    expect(await result).toMatchObject({
      reached: false,
      invited: 1,
      failures: [{ member: 'leaves' }],
    });
  });
});

describe("a fleet's gather", () => {
  it('runs no halted member', async () => {
    const ran = [];
    const run = (name) => () => (ran.push(name), name);
    const app = await opened(
      fleet({ name: 'votes', agents: [voter('held', run('held')), voter('free', run('free'))] }),
    );
    await joined(app, { members: ['remote'], answer: run('remote') });
    const stdout = { write: () => {}, isTTY: false, columns: 80, rows: 24, colors: 1 };
    for (const scope of ['agent/held', 'agent/remote']) {
      await main(['halt', scope, '--home', app.home], { ...processSurface(), stdout });
    }
    const gather = app.mesh.gather(Vote, tea, FAR);
    let seen = 0;
    for await (const _ of gather) if ((seen += 1) === 2) break;
    const { answers, failures, unanswered } = await gather;
    await app.settled();
    expect(names(answers)).toEqual(['free']);
    expect(names(failures)).toEqual(['remote']);
    expect(unanswered).toEqual(['held']);
    expect(ran).toEqual(['free']);
  });

  it('leaves no call to resume when the fleet closes', async () => {
    const slow = hanging();
    const definition = fleet({
      name: 'votes',
      agents: [voter('slow', slow.handler, { maxAttempts: 5 })],
    });
    const app = await opened(definition);
    const rejected = app.mesh.gather(Vote, tea, FAR).catch((error) => error);
    await slow.started;
    await app.close();
    expect(await rejected).toMatchObject({ code: 'closed' });
    await (await opened(definition, { home: app.home })).settled();
  });

  it('can be a step of a handler', async () => {
    const Start = defineContract('start', Type.Object({}));
    const home = newHome();
    const chair = agent('chair', { offers: [Start], ...FAR }, (_, ctx) =>
      ctx.step('vote', async ({ signal }) =>
        (await connectFleet({ home })).mesh.gather(Vote, tea, { signal, ...FAR }),
      ),
    );
    const app = await opened(fleet({ name: 'votes', agents: [voter('a'), voter('b'), chair] }), {
      home,
    });
    expect(names((await app.call(Start, {})).agreed)).toEqual(['a', 'b']);
  });

  it('is the only way to ask a contract that several agents offer', async () => {
    const Start = defineContract('start', Type.Object({}));
    const agents = [voter('a'), voter('b')];
    const caller = agent('caller', { offers: [Start] }, (_, ctx) => ctx.call(Vote, tea));
    const app = await opened(fleet({ name: 'votes', agents: [...agents, caller] }));
    await expect(app.call(Vote, tea)).rejects.toThrow('offered by both a and b');
    await expect(app.send(Vote, tea)).rejects.toMatchObject({ rejection: 'contract' });
    await expect(app.call(Start, {})).rejects.toThrow('offered by both a and b');
  });

  it('neither repeats a call nor loses an outcome when every relayed request runs twice', async () => {
    const calls = [];
    const targets = ['a', 'b', 'c'].map((name) => ({
      name,
      idempotent: false,
      call: async () => (calls.push(name), name),
    }));
    const [served, ended] = [new AbortController(), new AbortController()];
    const session = new GatherSession(targets, served);
    const exchange = async (request) => {
      if (request.do === 'open') return { address: { session: '1', node: null }, members: targets };
      await session.answer(request);
      return session.answer(request);
    };
    const remote = await remoteTargets(
      exchange,
      { id: '1', type: 'vote', data: null },
      null,
      ended.signal,
      new Cleanups(),
    );
    const call = (i) => remote[i].call(new AbortController().signal);
    expect(await Promise.all([call(2), call(0)])).toEqual(['c', 'a']);
    expect(await call(1)).toBe('b');
    expect(calls).toEqual(['c', 'a', 'b']);
    ended.abort();
    await expect.poll(() => served.signal.aborted, { timeout: 60_000, interval: 5 }).toBe(true);
  });
});
