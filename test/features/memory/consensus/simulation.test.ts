import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import * as paxos from '../../../../src/features/memory/core/consensus/paxos.ts';
import * as pbft from '../../../../src/features/memory/core/consensus/pbft.ts';
import { scaled, SEED } from '../../../seeds.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { equivocating, signature } from './adversary.ts';
import { runSchedule } from './schedule.ts';

const SCHEDULES = { paxos: scaled(10_000, 100_000), pbft: scaled(2000, 20_000) };

const verify = (member, text, given) => given === signature(member, text);

const PROTOCOLS = {
  paxos: ({ Paxos }) => ({
    sizes: [3, 3, 4, 5],
    types: ['prepare', 'promise', 'rejected', 'accept', 'accepted', 'decided'],
    last: 'accepted',
    quorum: (size) => Math.floor(size / 2) + 1,
    create: (environment, saved) => new Paxos(environment, saved),
  }),
  pbft: ({ Pbft, byzantineQuorum }) => ({
    sizes: [4, 4, 4, 4, 4, 5, 6, 7],
    types: ['pre-prepare', 'prepare', 'view-change', 'commit', 'decided'],
    last: 'commit',
    quorum: byzantineQuorum,
    faulty: pbft.faultsTolerated,
    adversary: equivocating,
    create: (environment, saved) =>
      new Pbft(
        { ...environment, verify, sign: (text) => signature(environment.self, text) },
        saved,
      ),
  }),
};

/** Each is one edit of the protocol's source. */
const BUGS = [
  [
    'paxos',
    'ignores accepted values',
    'agreement',
    'latest?.value ?? this.#candidate!',
    'this.#candidate!',
  ],
  [
    'paxos',
    'adopts any accepted value, not the latest',
    'agreement',
    'each.ballot > (latest?.ballot ?? 0)',
    'latest === null',
  ],
  ['paxos', 'accepts below its promise', 'agreement', 'ballot < this.#state.promised', 'false'],
  [
    'paxos',
    'forgets its promise in a crash',
    'agreement',
    'this.#save({ ...this.#state, promised: ballot })',
    'this.#state = { ...this.#state, promised: ballot }',
  ],
  [
    'paxos',
    'does not tell a late replica',
    'liveness',
    "message.type === 'accept') this.announce(from)",
    "message.type === 'accept') return",
  ],
  [
    'pbft',
    'uses a simple majority',
    'agreement',
    'Math.ceil((size + faultsTolerated(size) + 1) / 2)',
    'Math.ceil(size / 2)',
  ],
  [
    'pbft',
    'trusts the value of a new view',
    'agreement|validity',
    '(latestPrepared(viewChanges)?.value ?? value) === value',
    'true',
  ],
  [
    'pbft',
    'trusts view changes that come with view 0',
    'validity|liveness',
    'viewChanges.length === 0',
    'true',
  ],
  [
    'pbft',
    'trusts prepared certificates',
    'agreement|validity',
    " && this.#isCertificate('prepare', prepared)",
    '',
  ],
  [
    'pbft',
    'counts one member twice',
    'agreement|validity',
    'new Set(signed.map(({ member }) => member)).size',
    'signed.length',
  ],
  [
    'pbft',
    'reports no prepared value in a view change',
    'agreement',
    'const { prepared } = this.#state',
    'const prepared = null',
  ],
  [
    'pbft',
    'forgets its votes in a crash',
    'agreement',
    'this.#environment.save(this.#state);\n    this.#sendToOthers',
    'this.#sendToOthers',
  ],
  [
    'pbft',
    'prepares a value that it has not checked',
    'validity',
    'offer.isCarried || this.#candidates.has(offer.value)',
    'true',
  ],
  ['pbft', 'never changes the view', 'liveness', 'hasBegun && this.#candidates.size > 0', 'false'],
];

function search(name, module, prefix) {
  const protocol = PROTOCOLS[name](module);
  const totals = { crashes: 0, partitions: 0, viewChanges: 0, faultyPrimaries: 0 };
  for (let i = 0; i < SCHEDULES[name]; i++) {
    const { violation, seen } = runSchedule(protocol, `${prefix}/${i}`);
    if (violation !== null) {
      return { violation: `${violation}, in schedule ${prefix}/${i}`, totals };
    }
    totals.crashes += Math.sign(seen.crashes);
    totals.partitions += Math.sign(seen.partitions);
    totals.viewChanges += Math.sign(seen.view);
    totals.faultyPrimaries += Number(seen.hasFaultyPrimary);
  }
  return { violation: null, totals };
}

describe(
  'over seeded schedules with crashes, partitions and reordering',
  { timeout: 600_000 },
  () => {
    it('all Paxos replicas decide one proposed value', async ({ annotate }) => {
      const { violation, totals } = search('paxos', paxos, SEED);
      await annotate(`runs ${SCHEDULES.paxos} schedules: ${JSON.stringify(totals)}`);
      expect(violation).toBeNull();
      expect(Math.min(totals.crashes, totals.partitions)).toBeGreaterThan(SCHEDULES.paxos / 4);
    });

    it('all honest PBFT replicas decide one proposed value, although f members equivocate', async ({
      annotate,
    }) => {
      const { violation, totals } = search('pbft', pbft, SEED);
      await annotate(`runs ${SCHEDULES.pbft} schedules: ${JSON.stringify(totals)}`);
      expect(violation).toBeNull();
      expect(Math.min(...Object.values(totals))).toBeGreaterThan(SCHEDULES.pbft / 6);
    });

    it.for(BUGS)(
      'the checker detects a %s that %s',
      async ([name, , property, correct, wrong], { annotate }) => {
        const source = readFileSync(
          new URL(`../../../../src/features/memory/core/consensus/${name}.ts`, import.meta.url),
          'utf8',
        );
        expect(source.split(correct)).toHaveLength(2);
        const file = join(temporaryDirectory('planted'), `${name}.mts`);
        writeFileSync(file, source.replace(correct, wrong));
        const { violation } = search(name, await import(file), '1');
        await annotate(`runs schedules up to the first violation: ${violation}`);
        expect(violation).toMatch(new RegExp(`^(${property}):`));
      },
    );
  },
);
