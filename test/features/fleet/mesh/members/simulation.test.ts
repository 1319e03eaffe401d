import { describe, expect, it } from 'vitest';
import { scaled, SEED, tiered } from '../../../../seeds.ts';
import { violationsIn } from './world-checker.ts';
import { World } from './world.ts';

const NODES = ['a', 'b', 'c'];
const FAULTS = [
  { prepare: 'throw' },
  { prepare: 'hang' },
  { prepare: 'refuse' },
  { commit: 'throw' },
  { commit: 'hang' },
  { commit: 'refuse' },
];

/** Forty seconds of operations and crashes, then calm until everything has ended. */
function storm(seed, settings = {}) {
  const world = Object.assign(new World(seed, { jitter: 0.5, driftPpm: 90 }), settings);
  const { random } = world;
  const pick = (items) => items[random.below(items.length)];
  const link = () => ({
    delayMs: pick([0.1, 5, 60, 300]),
    offsetMs: random.below(20_000) - 10_000,
  });
  const startHost = (node, index) => {
    const members = Array.from({ length: 4 }, (_, i) => {
      const usualMs = pick([0.01, 20, 600]);
      return {
        name: `m${index}${i}`,
        takesMs: () => usualMs * (0.5 + random.unit()),
        does: random.chance(0.1) ? pick(FAULTS) : {},
      };
    });
    return Object.assign(world.startHost(node, members, link()), { index });
  };
  const anyHost = () =>
    pick([...world.nodes.get(pick(NODES)).hosts.values()].filter((host) => host.isAlive));
  const replaceRoot = (lingersMs) => {
    const old = world.root;
    world.after(lingersMs, () => (old.isAlive = false));
    world.after(random.below(3_000), () => {
      const previous = world.root;
      world.startRoot(link().offsetMs);
      world.after(lingersMs, () => (previous.isAlive = false));
    });
  };
  const requests = [];
  const asked = [];
  const ask = (request) => {
    const node = pick(NODES);
    asked.push({ id: world.ask(node, request), node: world.nodes.get(node), at: world.now });
  };
  const act = () => {
    const at = random.chance(0.4) ? { at: world.root.clock() + pick([100, 4_000, 9_000]) } : {};
    const request = {
      id: `op${requests.length}`,
      quorum: pick([0, 0.5, 0.75, 1]),
      timeoutMs: 8_000,
      ...at,
    };
    requests.push(request);
    ask(
      random.chance(0.15)
        ? { id: request.id, quorum: request.quorum, timeoutMs: 8_000, local: true }
        : request,
    );
  };
  const events = [
    act,
    act,
    act,
    act,
    () => ask(pick(requests)),
    () => world.nodes.get(pick(NODES)).input({ type: 'cancel', id: requests.at(-1).id }),
    () => replaceRoot(pick([0, 0, 5_000])),
    () => {
      const node = world.nodes.get(pick(NODES));
      node.isAlive = false;
      if (random.chance(0.5)) world.announceNodes();
      world.after(
        random.below(3_000),
        () => world.nodes.get(node.name).isAlive || world.startNode(node.name, link()),
      );
    },
    () => {
      const host = anyHost();
      host.isAlive = false;
      if (random.chance(0.5)) {
        world.nodes.get(host.node).input({ type: 'host-closed', host: host.key });
      }
      startHost(host.node, host.index);
    },
    () => {
      const node = world.nodes.get(pick(NODES));
      node.isCutOff = true;
      world.after(random.below(14_000), () => (node.isCutOff = false));
    },
    () => {
      const host = anyHost();
      host.input({ type: 'leave', name: `m${host.index}${random.below(4)}` });
    },
  ];
  Object.assign(world, {
    loss: pick([0, 0.02, 0.2]),
    duplication: pick([0, 0.1]),
    storeFailures: pick([0, 0.1]),
  });
  world.startRoot(link().offsetMs);
  for (const node of NODES) {
    world.startNode(node, link());
    for (const index of [0, 1]) startHost(node, index);
  }
  world.run(4_000);
  act();
  while (world.now < 44_000) {
    world.run(random.below(4_000));
    pick(events)();
  }
  world.loss = 0;
  world.run(70_000);
  const unanswered = asked.filter(
    ({ id, node, at }) =>
      node.isAlive &&
      !world.told.some(
        (told) => told.node === node.name && told.at >= at && (told.result?.id ?? told.id) === id,
      ),
  );
  const violations = violationsIn(world, new Map(requests.map(({ id, quorum }) => [id, quorum])));
  return { world, violations: [...violations, ...unanswered.map(({ id }) => `${id}: no answer`)] };
}

describe('named members under random faults', () => {
  it('commit at most once, only on a stored decision, and with accurate counts and times', () => {
    const seen = { committed: 0, aborted: 0, missed: 0, failed: 0, unknown: 0 };
    for (let round = 0; round < scaled(tiered(5, 20), 2_000); round++) {
      const { world, violations } = storm(`${SEED}/${round}`);
      expect(violations, `seed ${SEED}/${round}`).toEqual([]);
      for (const { result } of world.told) {
        for (const outcome of Object.keys(seen)) seen[outcome] += result?.counts[outcome] ?? 0;
      }
    }
    for (const [outcome, count] of Object.entries(seen)) expect(count, outcome).toBeGreaterThan(0);
  });

  it('behave the same for the same seed', () => {
    expect(storm('same').world.told).toEqual(storm('same').world.told);
  });

  it('are caught by the checker if a decision is sent before it is stored', () => {
    const planted = ['1', '2'].flatMap(
      (seed) => storm(seed, { answersBeforeWriting: true, storeMs: 3_000 }).violations,
    );
    expect(planted.join('\n')).toContain('committed without a stored decision');
  });
});
