import { describe, expect, it } from 'vitest';
import { MemoryHost, START } from '../../../../../test/fixtures/memory-host.ts';
import { MemoryNet } from '../../../../../test/fixtures/memory-net.ts';
import { scaled, SEED } from '../../../../../test/seeds.ts';
import { memory } from '../../../../core/contracts/index.ts';
import { seededRandom } from '../../../../core/kernel/index.ts';
import { userInstance } from '../sharing/access.ts';

const DAY = 86_400_000;
const TODAY = START - (START % DAY);
const ann = { scope: 'instance', instance: userInstance('ann') };
const city = (object, more = {}) => ({
  text: object,
  subject: 'city',
  relation: 'is',
  object,
  ...more,
});
const validAt = (host, at = host.now) =>
  host
    .engrams()
    .filter(({ validFrom, validTo }) => (validFrom ?? 0) <= at && at <= (validTo ?? Infinity))
    .map(({ text }) => text)
    .toSorted();

function learn(host, request, agent = 'desk') {
  host.wait(10);
  const answer = host.say(agent, memory.LearnIntent, request);
  expect(answer).toMatchObject({ ok: true });
  host.wait(10);
  return answer.id;
}

/**
 * Stores a fact with the fields that an earlier release wrote. So does the import of an exported
 * memory.
 */
function learnAsEarlierRelease(host, request) {
  host.wait(10);
  expect(host.say('desk', memory.ImportIntent, { ...request, key: `0.${host.now}` })).toMatchObject(
    { ok: true },
  );
  host.wait(10);
}

describe('a new fact', () => {
  it.each([
    ['without dates', [city('A'), city('B'), city('A')], ['A']],
    ['dated before the earlier statement', [city('A'), city('B', { validFrom: TODAY })], ['B']],
    ['after a dated one', [city('A', { validFrom: DAY }), city('B')], ['B']],
    ['on the same day', [city('A', { validFrom: TODAY }), city('B', { validFrom: TODAY })], ['B']],
    [
      'that is older than a known date',
      [city('A', { validFrom: 9 * DAY }), city('B'), city('C', { validFrom: DAY })],
      ['B'],
    ],
    ['about the future', [city('A', { validFrom: TODAY + 9 * DAY }), city('B')], ['B']],
    [
      'about a finished period',
      [city('A'), city('B', { validFrom: DAY, validTo: 2 * DAY })],
      ['A'],
    ],
    [
      'from another conversation',
      [city('A', { tags: ['conversation:1'] }), city('B', { tags: ['conversation:2'] })],
      ['B'],
    ],
    ['with other tags', [city('A', { tags: ['son'] }), city('B')], ['A', 'B']],
    [
      'of another relation',
      [city('A', { relation: 'likes' }), city('B', { relation: 'likes' })],
      ['A', 'B'],
    ],
    [
      'of another relation, dated',
      [city('A', { relation: 'in' }), city('B', { relation: 'in', validFrom: DAY })],
      ['A', 'B'],
    ],
    [
      'without a relation, dated',
      ['A', 'B'].map((text, i) => ({ text, subject: 's', object: text, validFrom: i * DAY })),
      ['A', 'B'],
    ],
  ])('leaves only the expected values of its subject currently valid: %s', (_, facts, current) => {
    const host = new MemoryHost();
    for (const fact of facts) learn(host, { ...fact, ...ann });
    expect(validAt(host)).toEqual(current);
  });

  it('supersedes the memory that it explicitly replaces, until the new fact is erased', () => {
    const host = new MemoryHost();
    const loves = learn(host, { text: 'loves', ...ann });
    const before = host.now;
    const dislikes = learn(host, { text: 'dislikes', replaces: loves, ...ann }, 'other');
    const hates = learn(host, { text: 'hates', replaces: [dislikes], ...ann });
    expect(validAt(host, before)).toEqual(['loves']);
    expect(validAt(host)).toEqual(['hates']);
    host.restart();
    for (const [id, current] of [
      [dislikes, ['hates']],
      [hates, ['loves']],
    ]) {
      host.say('desk', memory.EraseIntent, { id, instance: ann.instance });
      host.wait(1000);
      expect(validAt(host)).toEqual(current);
    }
  });

  it('cancels a future-dated fact that it explicitly replaces', () => {
    const host = new MemoryHost();
    learn(host, city('A'));
    learn(host, {
      text: 'stays',
      replaces: learn(host, city('B', { validFrom: TODAY + 9 * DAY })),
    });
    expect(validAt(host, TODAY + 10 * DAY)).toEqual(['A', 'stays']);
  });

  it("supersedes no fact of another user or author, and a user's fact supersedes no shared one", () => {
    const host = new MemoryHost();
    const bobs = learn(host, city('bob', { scope: 'instance', instance: userInstance('bob') }));
    const common = learn(host, city('common', { scope: 'universal', validFrom: DAY }));
    const links = [bobs, common].map((to) => ({ kind: memory.REPLACES_LINK, to }));
    const attempts = [
      ['desk', { ...ann, replaces: bobs }],
      ['desk', { ...ann, replaces: common }],
      ['desk', { ...ann, scope: 'universal', replaces: common }],
      ['other', { scope: 'universal', replaces: common }],
      ['desk', { scope: 'agent', replaces: common }],
    ];
    const reasons = attempts.map(
      ([agent, request]) => host.say(agent, memory.LearnIntent, city('x', request)).reason,
    );
    expect(reasons).toEqual(['not-found', 'denied', 'denied', 'denied', 'invalid']);
    learn(host, city('own', { ...ann, links }));
    learn(host, city('published', { ...ann, scope: 'universal', validFrom: 2 * DAY, links }));
    learn(host, city('rival', { scope: 'universal', validFrom: 3 * DAY, links }), 'other');
    expect(validAt(host)).toEqual(
      expect.arrayContaining(['bob', 'common', 'own', 'published', 'rival']),
    );
  });

  it('supersedes any number of earlier values', () => {
    const host = new MemoryHost();
    learn(host, city('latest', { validFrom: 100 * DAY }));
    for (let i = 0; i < 50; i++) learn(host, city(`${i}`, { validFrom: i * DAY }));
    expect(validAt(host, 7 * DAY)).toEqual(['7']);
    expect(validAt(host)).toEqual(['latest']);
    expect(host.conflicts()).toEqual([]);
  });

  it('keeps the other values of a relation that is not functional, however it gets its date', () => {
    const host = new MemoryHost();
    const allergy = (object, more) => city(object, { relation: 'allergic-to', ...more });
    const peanuts = learn(host, allergy('peanuts', { validFrom: DAY }));
    learn(host, allergy('shellfish', { validFrom: 2 * DAY }));
    const revised = host.say('desk', memory.ReviseIntent, {
      id: learn(host, allergy('eggs')),
      validFrom: 3 * DAY,
    });
    expect(revised).toMatchObject({ ok: true });
    for (const [object, key] of [
      ['milk', 'foreign'],
      ['soy', '0.1'],
    ]) {
      expect(
        host.say('desk', memory.ImportIntent, allergy(object, { validFrom: 4 * DAY, key })),
      ).toMatchObject({ ok: true });
    }
    host.wait(10);
    host.restart();
    expect(validAt(host)).toEqual(['eggs', 'milk', 'peanuts', 'shellfish', 'soy']);
    expect(host.conflicts()).toEqual([]);

    learn(host, allergy('walnuts', { validFrom: 5 * DAY, replaces: peanuts }));
    expect(validAt(host)).toEqual(['eggs', 'milk', 'shellfish', 'soy', 'walnuts']);
  });
});

it('facts stored by an earlier release keep their validity until a new fact supersedes them', () => {
  const host = new MemoryHost();
  const extracted = { ...ann, status: 'inferred' };
  learnAsEarlierRelease(host, city('Lyon', { ...extracted, validFrom: host.now }));
  learnAsEarlierRelease(host, city('Ghent', { ...extracted, validFrom: TODAY - DAY }));
  for (const [i, object] of ['Acme', 'Globex'].entries()) {
    learnAsEarlierRelease(host, city(object, { ...ann, relation: 'works_at', validFrom: i * DAY }));
  }
  for (const object of ['4', '5']) {
    learnAsEarlierRelease(host, city(object, { ...ann, subject: 'size' }));
  }
  learn(host, city('Rome', { ...ann, validFrom: DAY }));
  host.restart();
  expect(validAt(host)).toEqual(['4', '5', 'Acme', 'Globex', 'Lyon']);
  learn(host, city('Oslo', { ...ann, validFrom: TODAY }));
  learn(host, city('Initech', { ...ann, relation: 'works_at', validFrom: 5 * DAY }));
  learn(host, city('6', { ...ann, subject: 'size' }));
  expect(validAt(host)).toEqual(['6', 'Acme', 'Globex', 'Initech', 'Oslo']);
  expect(host.conflicts()).toEqual([]);
});

it('an upgraded replica recomputes the validity periods of its facts, even if it restarts right after the upgrade', () => {
  const host = new MemoryHost();
  learn(host, { text: 'dislikes', replaces: learn(host, { text: 'loves' }) });
  for (const [key, record] of host.records) {
    const text = record.text
      .replace(/"validTo":\d+/, '"validTo":null')
      .replace('"hasPeriods":true,', '');
    host.records.set(key, { ...record, text });
  }
  expect(validAt(host)).toEqual(['dislikes', 'loves']);
  host.restart();
  host.restart();
  host.wait(1000);
  expect(validAt(host)).toEqual(['dislikes']);
});

describe(`seeded histories (SKEIN_CHAOS_SEED=${SEED})`, () => {
  it("leave one value of a user's fact valid: the last one stated, unless an earlier statement has a later date", async ({
    annotate,
  }) => {
    await annotate('many histories');
    for (let seed = 0; seed < scaled(15, 2000); seed++) {
      const [random, host] = [seededRandom(`${SEED}/${seed}`), new MemoryHost()];
      let [expected, latest] = ['', 0];
      for (let i = 0; i < 10; i++) {
        const [object, date] = [
          `v${random.below(4)}`,
          random.chance(0.5) ? (1 + random.below(6)) * DAY : null,
        ];
        learn(
          host,
          city(object, {
            ...ann,
            tags: [`conversation:${random.below(3)}`],
            ...(date && { validFrom: date }),
          }),
        );
        if (date === null || date >= latest) [expected, latest] = [object, date ?? latest];
        if (random.chance(0.1)) host.restart();
        expect([...new Set(validAt(host))], `seed ${seed}`).toEqual([expected]);
        expect(host.conflicts(), `seed ${seed}`).toEqual([]);
      }
    }
  });

  it('give all replicas the same periods and conflicts, whatever the order of sync', async ({
    annotate,
  }) => {
    await annotate('many histories on three hosts');
    let ended = 0;
    for (let seed = 0; seed < scaled(8, 1000); seed++) {
      const [random, net] = [
        seededRandom(`${SEED}/${seed}`),
        new MemoryNet(3, {}, `${SEED}/${seed}`),
      ];
      const replicas = net.hosts.map((_, n) => net.replica(n));
      for (const host of net.hosts) {
        host.say(host.address, memory.ReplicateIntent, { scope: 'agent/ann', replicas });
      }
      for (let i = 0; i < 30; i++) {
        net.cut.clear();
        for (const pair of ['0-1', '0-2', '1-2']) if (random.chance(0.7)) net.cut.add(pair);
        net.run(1 + random.below(300));
        const n = random.below(3);
        const host = net.hosts[n];
        const { id } = host.engrams()[random.below(host.engrams().length + 1)] ?? {};
        const dated = random.chance(0.5) && { validFrom: random.below(6) * DAY };
        const fact = city(`v${random.below(4)}`, {
          relation: random.chance(0.6) ? 'is' : 'likes',
          ...dated,
        });
        const action = id === undefined ? 9 : random.below(12);
        if (action === 0) {
          host.say('ann', memory.EraseIntent, { id });
        } else if (action === 1) {
          host.say('ann', memory.ReviseIntent, { id, validFrom: random.below(6) * DAY });
        } else if (action === 2) {
          host.say('ann', memory.LearnIntent, { text: `plain ${i}`, replaces: id });
        } else if (action === 3) {
          host.say('ann', memory.LearnIntent, { ...fact, replaces: id });
        } else if (action < 6) {
          host.say('ann', memory.ImportIntent, { ...fact, key: `0.${i}` });
        } else if (action === 6) {
          net.restart(n);
        } else {
          host.say('ann', memory.LearnIntent, fact);
        }
      }
      net.cut.clear();
      net.run(100_000);
      const [first, ...others] = net.hosts.map((host) => ({
        entries: host.engrams().toSorted((a, b) => (a.id < b.id ? -1 : 1)),
        conflicts: host
          .conflicts()
          .map((conflict) => conflict.id)
          .toSorted(),
      }));
      for (const other of others) expect(other, `seed ${seed}`).toEqual(first);
      ended += first.entries.filter(({ validTo }) => validTo !== null).length;
    }
    expect(ended).toBeGreaterThan(30);
  });
});
