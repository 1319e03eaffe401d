/**
 * Three alerts, a halt and two approvals. The result is what the gateways, the model, git and the
 * fleet itself have seen.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { SkeinError } from 'skein/fleet';
import { Closed, Probe, Release, Switch } from '../contracts.ts';
import { git } from './shop.ts';
import type { World } from './world.ts';

const OUTAGE = { domain: 'checkout', symptom: 'carts without a coupon fail' };
const HIGHLIGHTS =
  /alert.v1 .* reached|: step (award|diagnose|gather ops|act ops|recall|merge|learn)|attempt .*\$| approved /;
const HALTED_MS = 1500;

export async function play(world: World, confirm: () => Promise<boolean>) {
  const { team, origin, gateways, requests, publish, reach, say } = world;
  const broken = git(origin, 'rev-parse', 'main');
  const closed: Closed[] = [];
  const untilClosed = (count: number): Promise<boolean> =>
    waitFor(world, async () => {
      await team.subscribe(
        { name: 'demo', contracts: [Closed], follow: false },
        (alert, { number }) => {
          closed[number - 1] = alert;
          say(`  ${alert.id} is closed: ${alert.outcome}. The shard "${alert.shard}" had won it.`);
        },
      );
      return closed.length >= count;
    });

  await publish({ id: 'alert-1', ...OUTAGE });
  reach('alert');
  await waitFor(world, () => requests.some(({ kind }) => kind === 'coding'));
  say(
    `  The gateways confirmed the diagnosis and turned coupons off, ${formatSpread(world)}. The coding agent is at work.`,
  );
  const halt = await haltAndResume(world);
  const first = await review(world, broken, confirm);
  await untilClosed(2);
  say(`  The gateways switched to the fix ${formatSpread(world)}.`);
  reach('remembered');

  say('\nSomebody deploys the old commit again.');
  await Promise.all(gateways.map((gateway) => gateway.deploy(broken)));
  await publish({ id: 'alert-3', ...OUTAGE });
  const second = await review(world, broken, confirm);
  await untilClosed(3);
  await waitFor(world, async () => (await team.status()).open === 0);
  await untilClosed(3);

  const { budget, agents } = await team.status();
  const { steps }: { steps: { who: string; what: string }[] } = JSON.parse(
    await world.cluster.skein('explain', first.correlation),
  );
  const explanation = steps.map(({ who, what }) => `${who}: ${what}`);
  const excerpt = explanation.filter((line) => HIGHLIGHTS.test(line));
  say(
    `\n$ skein explain ${first.correlation}  # ${excerpt.length} of its ${steps.length} lines\n  ${excerpt.join('\n  ')}`,
  );
  return {
    killed: world.killed,
    closed,
    halt,
    approvals: [first, second],
    main: git(origin, 'rev-list', '--reverse', 'main').split('\n'),
    gateways: gateways.map((gateway) => ({
      name: gateway.name,
      switches: gateway.switches,
      fails: gateway.fails('coupons'),
    })),
    modelRequests: requests.map(({ kind }) => kind),
    handled: Object.fromEntries(agents.map(({ name, done }) => [name, done])),
    budget,
    explanation,
  };
}

/** Halts the cluster, and then gives every part of it a reason to work. */
async function haltAndResume({ cluster, team, requests, publish, say }: World) {
  await cluster.skein('halt', '--reason', 'drill');
  await Promise.all(requests.map(({ closed }) => closed));
  say('\n$ skein halt\n  The coding agent was stopped in the middle of its model call.');
  const before = requests.length;
  await publish({ id: 'alert-2', domain: 'search', symptom: 'search may be down' });
  const [poll, action] = await Promise.all([
    team.mesh.gather(Probe, { feature: 'search' }),
    team.mesh.act(Switch, { feature: 'search', commit: null }),
    sleep(HALTED_MS),
  ]);
  const during = {
    modelRequests: requests.length - before,
    answers: poll.answers.length,
    switches: action.counts.committed,
  };
  say(
    `  During the halt: ${during.modelRequests} model calls, ${during.answers} answers to a poll, ${during.switches} switches.`,
  );
  say('\n$ skein resume halt/1');
  await cluster.skein('resume', 'halt/1', '--yes');
  return during;
}

async function review(world: World, base: string, confirm: () => Promise<boolean>) {
  const { team, cluster, origin, gateways, reach, say } = world;
  const { id, data, reason, correlation } = await waitFor(
    world,
    async () => (await team.approvals())[0],
  );
  if (!Release.check(data)) throw new Error(`${id} is not a release`);
  say(
    `  ${id} waits, because ${reason}:\n\n${git(origin, 'diff', base, data.commit).replaceAll(/^/gm, '    ')}\n`,
  );
  reach('approval');
  await waitFor(world, async () => (await team.approvals()).some((request) => request.id === id));
  if (!(await confirm())) throw new Error('the release was not approved, so coupons stay off');
  const before = {
    main: git(origin, 'rev-parse', 'main'),
    served: gateways[0]?.switches.at(-1)?.commit,
  };
  say(`$ skein approve ${id}`);
  await cluster.skein('approve', id, '-m', 'Looks right');
  reach('approved');
  return { correlation, commit: data.commit, before };
}

/** Polls until there is a value. It outlasts a takeover, and stops at a dead letter. */
async function waitFor<T>({ nodes }: World, read: () => T | Promise<T>): Promise<NonNullable<T>> {
  for (;;) {
    const failure = nodes
      .flatMap(({ lines }) => lines)
      .find((line) => line.includes('"event":"dead-letter"'));
    if (failure !== undefined) throw new Error(failure);
    try {
      const value = await read();
      if (value !== undefined && value !== null && value !== false) return value;
    } catch (error) {
      if (!(error instanceof SkeinError && error.code === 'unreachable')) throw error;
    }
    await sleep(300);
  }
}

function formatSpread({ gateways }: World): string {
  const times = gateways.flatMap(({ switches }) => switches.at(-1)?.at ?? []);
  return `within ${(Math.max(...times) - Math.min(...times)).toFixed(1)} ms of each other`;
}
