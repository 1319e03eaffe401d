/**
 * Contracts that a policy names: who changes alone what hosts say opens no host, and what two
 * reviewers signed was tried out.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Type } from 'typebox';
import { beforeEach, expect, it } from 'vitest';
import { openHost } from '../../../src/entry/index.ts';
import { policyFiles, policyState } from '../../../src/platform/policy/policy.ts';
import { builtInContracts } from '../../../src/operations/catalogue.ts';
import { work } from '../../../src/features/runs/contracts/index.ts';
import { contractDocument } from '../../../src/core/governance/index.ts';
import type { Actor } from '../../../src/core/ports/index.ts';
import {
  type Contract,
  type ContractTerms,
  defineContract,
} from '../../../src/core/protocol/index.ts';
import { until } from '../../support/poll.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { activate, NO_AGENTS, reviewer, type TestReviewer, writePolicy } from './reviewers.ts';
import { CHANGED_WITHOUT_MINOR } from '../../../src/migrations/platform/policy/contract-hashes.ts';

let top: string;
let reviewers: TestReviewer[];

beforeEach(() => {
  top = temporaryDirectory('contracts');
  reviewers = ['alice', 'boris'].map((name) => reviewer(top, name));
});

const closed = { additionalProperties: false } as const;
const order = (more = {}, terms: Partial<ContractTerms> = {}): Contract =>
  defineContract('desk.intent.order.v1', Type.Object({ n: Type.Integer(), ...more }, closed), {
    risk: 'gated',
    ...terms,
  });
const note = Type.Optional(Type.String({ maxLength: 20 }));

const signContract = (contract: Contract): ReturnType<typeof activate> => {
  writePolicy(top, reviewers, {
    ...NO_AGENTS,
    'contracts/order.json': JSON.stringify(contractDocument(contract)),
  });
  return activate(top, reviewers);
};
const tryOpen = async (...contracts: Contract[]): Promise<string> => {
  const desk: Actor = {
    name: 'desk',
    recordVersion: 1,
    contracts,
    load() {},
    handle() {},
    query: () => null,
  };
  try {
    await (
      await openHost({
        realm: 'desk',
        name: 'a',
        home: join(top, '.skein'),
        peers: 'none',
        rooms: [() => desk],
      })
    ).close();
    return 'open';
  } catch (error) {
    return (error as Error).message;
  }
};

it('a host refuses to open with a contract that two reviewers have not signed, and saves it for review', async ({
  annotate,
}) => {
  await annotate('hosts with stores on disk');
  const open = order({}, { risk: 'open' }); // a word in the code, and the gate would be passed by
  expect(await tryOpen(open)).toBe('open'); // nothing was named yet
  expect(await signContract(order())).toMatchObject({
    ok: true,
    value: { active: true, evidence: { contractsChanged: 1 } },
  });
  expect(await tryOpen(order())).toBe('open');
  const refused = await tryOpen(open);
  expect(refused).toContain('this host uses contracts that two reviewers have not signed');
  const path = join(top, '.skein/policy/unreviewed/desk.intent.order.v1.json');
  expect(refused).toContain(path);
  expect(JSON.parse(readFileSync(path, 'utf8'))).toEqual(contractDocument(open));
  expect(
    await tryOpen(order(), defineContract('desk.event.new.v1', Type.Object({}, closed))),
  ).toContain('desk.event.new.v1');
});

it('hosts and policies that know the released version of a work contract accept the current one', async ({
  annotate,
}) => {
  await annotate('hosts with stores on disk');
  const {
    tipTree: _,
    standings: _standings,
    reply: _reply,
    only: _only,
    dismissed: _dismissed,
    failOn: _failOn,
    by: _by,
    ...properties
  } = (work.ResumeIntent.schema as ReturnType<typeof Type.Object>).properties;
  const { shownCostMax: _shown, day: _day, ...limits } = properties.limits.properties;
  const schema = Type.Object({ ...properties, limits: Type.Object(limits, closed) }, closed);
  const released = defineContract(work.ResumeIntent.type, schema);
  expect(
    builtInContracts().meet([{ type: released.type, minor: 0, hash: released.hash, number: 103 }])
      .ok,
  ).toBe(true);
  await signContract(released);
  expect(await tryOpen(work.ResumeIntent)).toBe('open');
  expect(await tryOpen(defineContract(released.type, Type.Object({}, closed)))).toContain(
    'two reviewers have not signed',
  );
});

it('a built-in contract that changed since a release stays compatible with signed policies and the latest release', () => {
  const current = new Map(
    builtInContracts()
      .list()
      .map((contract) => [contract.type, contract]),
  );
  const lines = readFileSync(join(import.meta.dirname, 'released-contracts.txt'), 'utf8')
    .trim()
    .split('\n')
    .slice(1);
  const changed = lines
    .map((line) => line.split(' '))
    .filter(([type, , hash]) => current.get(type)?.hash.startsWith(hash) === false);
  expect(changed).not.toEqual([]);
  const isListed = (hash) => [...CHANGED_WITHOUT_MINOR].some((listed) => listed.startsWith(hash));
  const sameMinor = changed.filter(
    ([type, minor, hash]) => current.get(type).minor <= Number(minor) && !isListed(hash),
  );
  expect(sameMinor, 'raise their minor version, or hosts refuse each other').toEqual([]);
});

it("a newly activated policy applies from a running host's next effect", async ({ annotate }) => {
  await annotate('a host with a store on disk');
  const outcomes: string[] = [];
  const handle: Actor['handle'] = (input, { now }, out) => {
    if (input.kind === 'activity') outcomes.push(input.outcome.status);
    const effect = {
      name: 'work.agent',
      kind: 'idempotent',
      payload: null,
      fence: 1,
      attempt: 1,
      deadline: null,
    } as const;
    if (input.kind === 'message') out.perform(`agent/${now}`, effect);
  };
  const Go = defineContract('desk.intent.go.v1', Type.Object({}, closed));
  const desk: Actor = {
    name: 'work',
    recordVersion: 1,
    contracts: [Go],
    load() {},
    handle,
    query: () => null,
  };
  const host = await openHost({
    realm: 'desk',
    name: 'a',
    home: join(top, '.skein'),
    peers: 'none',
    rooms: [() => desk],
    rules: [{ kind: 'effect', name: 'work.agent' }],
    activities: { table: { 'work.agent': async () => null } },
  });
  const runEffect = async (): Promise<string | undefined> => {
    const before = outcomes.length;
    await host.say(Go, {});
    await until(() => outcomes.length > before, { what: 'it ended', timeout: 5_000 });
    return outcomes.at(-1);
  };
  expect(await runEffect()).toBe('done');
  writePolicy(top, reviewers, NO_AGENTS);
  expect(await activate(top, reviewers)).toMatchObject({ ok: true, value: { active: true } });
  await new Promise((resolve) => setTimeout(resolve, 110)); // hosts look ten times a second
  expect(await runEffect()).toBe('refused');
  await host.close();
});

it('a contract change is refused if incompatible, and otherwise simulated before it is signed', async ({
  annotate,
}) => {
  await annotate('compares canaries and simulates their exchange');
  await signContract(order());
  const signingOutcome = async (contract: Contract): Promise<string> => {
    const answer = await signContract(contract);
    return answer.ok ? 'signed' : answer.problem.details.join('; ');
  };
  expect(await signingOutcome(order({ size: Type.Integer() }))).toBe(
    'desk.intent.order.v1 is not compatible with the active version (/ must have required properties size): give it a new version',
  );
  expect(await signingOutcome(order({}, { risk: 'open' }))).toContain('give it a new version');
  expect(await signingOutcome(order({ note }))).toContain('raise minor to 1');
  const signed = await signContract(order({ note }, { minor: 1 }));
  expect(signed).toMatchObject({
    ok: true,
    value: { active: true, evidence: { contractsChanged: 1 } },
  });
  expect(signed.ok && signed.value.evidence!.messagesExchanged).toBeGreaterThan(10);
  expect(await tryOpen(order())).toContain('desk.intent.order.v1');
  const state = policyState(policyFiles(top));
  expect(state.ok && state.value.changes.map(({ by }) => by)).toEqual([
    ['alice', 'boris'],
    ['alice', 'boris'],
  ]);
});
