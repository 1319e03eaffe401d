/**
 * Decisions per CPU-second over 50 policies (20 role-based, 15 attribute-based, 10 capabilities, 5
 * guard rules). Baseline on the same requests: the Cedar engine's WebAssembly build with prepared
 * policies. Both must give the same answers.
 */
import { seededRandom } from '../src/core/kernel/index.ts';
import {
  compilePolicies,
  decide,
  EntityStore,
  type PolicyRequest,
  readEntities,
  readEntityRef,
  readRecord,
} from '../src/core/governance/index.ts';
import { type CedarRequest, cedarEngine } from '../src/runtime/embedded/index.ts';
import type { Measurement } from '../tools/bench/measurement.ts';

const REQUESTS = 4_000;
const ROUNDS = 7;
const PASSES = 50; // of all requests in one round, so that a round takes some 100 ms
const ENGINE_REQUESTS = 1_000; // the engine takes some 100 us for each
const ACTIONS = [
  'read',
  'write',
  'route',
  'fill',
  'hedge',
  'halt',
  'deploy',
  'merge',
  'ask',
  'delegate',
];

function policies(): string {
  const rbac = Array.from(
    { length: 20 },
    (_, i) =>
      `permit (principal in Role::"r${i}", action == Action::"${ACTIONS[i % 10]}", resource is Desk);`,
  );
  const abac = Array.from({ length: 15 }, (_, i) => {
    const action = `action == Action::"${ACTIONS[i % 10]}"`;
    return `permit (principal, ${action}, resource) when { principal.level >= ${i % 5} && resource.owner == principal && context.hour < ${10 + i} && context.symbol like "${'XEB'[i % 3]}*" };`;
  });
  const capability = Array.from(
    { length: 10 },
    (_, i) =>
      `permit (principal, action == Action::"${ACTIONS[i]}", resource) when { principal has capabilities && principal.capabilities.contains("${ACTIONS[i]}:${i}") && context.now < principal.expires };`,
  );
  const guards = [
    'forbid (principal, action == Action::"route", resource) when { context.size > 5000 };',
    'forbid (principal, action, resource) when { principal.suspended };',
    'forbid (principal, action in [Action::"route", Action::"hedge"], resource) when { context.leverage.greaterThan(decimal("10.0")) };',
    'forbid (principal, action, resource) unless { context.authenticated };',
    'forbid (principal, action == Action::"deploy", resource) when { context.hour >= 22 };',
  ];
  return [...rbac, ...abac, ...capability, ...guards].join('\n');
}

const cpuSeconds = (): number => {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1e6;
};

const assertOk = <T>(
  read: { readonly ok: true; readonly value: T } | { readonly ok: false; readonly problem: string },
): T => {
  if (!read.ok) throw new Error(read.problem);
  return read.value;
};

export default async function policyBench(): Promise<Measurement[]> {
  const random = seededRandom('bench/policy');
  const engine = cedarEngine();
  const parsed = engine.parse(policies());
  if (!parsed.ok) throw new Error(parsed.problems[0]!.message);
  const compiled = compilePolicies(parsed.policies);
  if (!compiled.ok) throw new Error(compiled.problems[0]!.problem);
  const { index } = compiled;

  const json = Array.from({ length: REQUESTS }, (): CedarRequest => {
    const user = `u${random.below(300)}`;
    const action = random.below(10);
    const owner = random.below(3) === 0 ? user : 'u0';
    const principal = {
      uid: { type: 'Agent', id: user },
      attrs: {
        level: random.below(6),
        suspended: random.below(40) === 0,
        capabilities: [`${ACTIONS[action]}:${random.below(12)}`],
        expires: 1_000 + random.below(1_000),
      },
      parents: [{ type: 'Role', id: `r${random.below(20)}` }],
    };
    const desk = {
      uid: { type: 'Desk', id: `d${random.below(20)}` },
      attrs: { owner: { __entity: { type: 'Agent', id: owner } } },
      parents: [],
    };
    const context = {
      hour: random.below(24),
      symbol: ['XAUUSD', 'EURUSD', 'BTC/USDT'][random.below(3)],
      now: 900 + random.below(600),
      size: random.below(6_000),
      leverage: { __extn: { fn: 'decimal', arg: `${random.below(12)}.5` } },
      authenticated: random.below(50) !== 0,
    };
    return {
      principal: principal.uid,
      action: { type: 'Action', id: ACTIONS[action]! },
      resource: desk.uid,
      context,
      entities: [principal, desk],
    };
  });
  const requests = json.map((each): PolicyRequest => ({
    principal: assertOk(readEntityRef(each.principal)),
    action: assertOk(readEntityRef(each.action)),
    resource: assertOk(readEntityRef(each.resource)),
    context: assertOk(readRecord(each.context)),
    entities: new EntityStore(assertOk(readEntities(each.entities)), index.actions),
  }));

  const reference = engine.reference(parsed.policies);
  const compared = json.slice(0, ENGINE_REQUESTS);
  const differing = compared.filter((request, i) => {
    const theirs = reference(request);
    const ours = decide(index, requests[i]!);
    return (
      !theirs.ok ||
      theirs.decision !== ours.cedar ||
      theirs.reasons.toSorted().join() !== ours.reasons.toSorted().join()
    );
  }).length;

  let allowed = 0; // the result is used, so that the calls are not optimised away
  const rate = (count: number, work: () => void): number => {
    const start = cpuSeconds();
    work();
    return count / (cpuSeconds() - start);
  };
  const rounds = Array.from({ length: ROUNDS + 1 }, () => ({
    ours: rate(PASSES * REQUESTS, () => {
      for (let pass = 0; pass < PASSES; pass++) {
        for (const each of requests) if (decide(index, each).decision === 'allow') allowed += 1;
      }
    }),
    engine: rate(ENGINE_REQUESTS, () => compared.forEach((each) => reference(each))),
  })).slice(1); // the first round warms up
  if (allowed === 0) throw new Error('no request was allowed');
  return [
    {
      name: `Decisions over ${index.policies.length} policies`,
      unit: 'per CPU-second',
      better: 'higher',
      samples: rounds.map(({ ours }) => ours),
      baseline: { name: 'Cedar engine', samples: rounds.map((round) => round.engine) },
      target: { ratio: 100 },
    },
    {
      name: `Answers that differ from the engine's, of ${ENGINE_REQUESTS}`,
      unit: '',
      samples: [differing],
      target: { value: 0 },
    },
  ];
}
