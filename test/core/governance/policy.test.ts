/**
 * Policies of an example desk, from their files to a gate in force: what is trimmed, denied,
 * signed, recorded and taken back.
 */
import { appendFileSync, cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  type ActivationReport,
  compareWithEngine,
  loadPolicy,
  openGate,
  policyFiles,
} from '../../../src/platform/policy/policy.ts';
import { openActiveGate } from '../../../src/platform/policy/gate.ts';
import { policyStore } from '../../../src/platform/policy/ledger.ts';
import { builtInContracts } from '../../../src/operations/catalogue.ts';
import {
  compilePolicies,
  createGate,
  type PolicyGate,
} from '../../../src/core/governance/index.ts';
import { ruleGate } from '../../../src/core/host/index.ts';
import type { Action, Observed } from '../../../src/core/ports/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { fleetOf, skein } from '../../surfaces/cli/fake.ts';
import { gateConformance } from '../ports/gate.ts';
import { activate, NO_AGENTS, reviewer, type TestReviewer, writePolicy } from './reviewers.ts';

const DESK = join(import.meta.dirname, 'trading');
const NOON = Date.parse('2026-11-20T12:00:00Z');
const loaded = await loadPolicy(DESK, NOON);
if (!loaded.ok) throw new Error(loaded.problem.details.join('\n'));
const { set } = loaded.value;

const order = (over: Readonly<Record<string, unknown>> = {}, at = NOON): Action => ({
  kind: 'message',
  id: 'o-1',
  name: 'order.intent.route.v2',
  principal: 'agent:desk/ann',
  resource: 'venue:lmax',
  input: {
    order_id: 'o-1',
    symbol: 'XAUUSD',
    side: 'BUY',
    time_in_force: 'IOC',
    routing_plan: [{ venue: 'lmax', weight: '1' }],
    approval: {
      decision_id: 'message/o-1',
      policy_hash: 'a'.repeat(64),
      key_id: 'b'.repeat(32),
      signature: `${'c'.repeat(86)}==`,
    },
    size: '2.0',
    notional: '400000',
    leverage: '5',
    daily_drawdown_pct: '1.5',
    daily_loss_pct: '0.4',
    portfolio_var_pct: '1.1',
    stop_loss: '2310.5',
    ...over,
  },
  approvals: [],
  at,
  retried: false,
});
const cover = (over: Readonly<Record<string, unknown>> = {}): Action => ({
  ...order(over),
  name: 'hedger.intent.cover.v1',
});

gateConformance('a compiled policy set', () => ({ gate: createGate({ set }), allowed: order() }));

describe('the policy gate', () => {
  const gate: PolicyGate = createGate({ set });

  it('allows a trading order that matches the built-in order contract', () => {
    expect(builtInContracts().get('order.intent.route.v2')!.check(order().input)).toBe(true);
    expect(gate.decide(order()).verdict).toBe('allow');
  });

  it('reduces an oversized trading order to the strictest limit and names that limit', () => {
    const { decision, trims } = gate.explain(order({ size: '6.5', notional: '5000000' }));
    expect(trims).toEqual([
      {
        intent: 'o-1',
        field: 'size',
        before: '6.5',
        after: '2.6',
        limit: 'trading_risk.v1/checks.max_order_size_notional',
      },
      {
        intent: 'o-1',
        field: 'notional',
        before: '5000000.0',
        after: '2000000.0',
        limit: 'trading_risk.v1/checks.max_order_size_notional',
      },
    ]);
    expect(decision).toMatchObject({
      verdict: 'trim',
      reason: 'over-limit',
      input: { size: '2.6', notional: '2000000.0' },
    });
    const position = gate.explain(order({ size: '6.5', notional: '1300000' })).trims;
    expect(position[0]).toMatchObject({
      after: '5.0',
      limit: 'trading_risk.v1/per_symbol.XAUUSD.max_position',
    });
  });

  it('never allows an order above its limits', () => {
    const amount = (max: number): fc.Arbitrary<string> =>
      fc.integer({ min: 0, max: max * 10_000 }).map((each) => (each / 10_000).toFixed(4));
    const wish = fc.record({
      size: amount(20),
      notional: amount(5_000_000),
      leverage: amount(20),
      symbol: fc.constantFrom('XAUUSD', 'EURUSD'),
    });
    fc.assert(
      fc.property(wish, (over) => {
        const asked = order(over);
        const { decision, trims } = gate.explain(asked);
        if (decision.verdict === 'deny') return;
        const given = (decision.verdict === 'trim' ? decision.input : asked.input) as Record<
          string,
          string
        >;
        const [size, leverage] = over.symbol === 'XAUUSD' ? [5, 10] : [8, 9];
        expect(Number(given['size'])).toBeLessThanOrEqual(Math.min(size, Number(over.size)));
        expect(Number(given['leverage'])).toBeLessThanOrEqual(
          Math.min(leverage, Number(over.leverage)),
        );
        expect(Number(given['notional'])).toBeLessThanOrEqual(
          Math.min(2_000_000, Number(over.notional)),
        );
        expect(trims.length > 0).toBe(decision.verdict === 'trim');
        expect(gate.decide({ ...asked, input: given }).verdict).toBe('allow');
      }),
      { numRuns: 200, seed: 7 },
    );
  });

  it('denies an order that cannot be trimmed to fit, and requests a halt if the policy pack says so', () => {
    expect(gate.explain(order({ daily_drawdown_pct: '10.1' }))).toMatchObject({
      decision: { verdict: 'deny' },
      halt: true,
    });
    expect(gate.explain(order({ size: '9', notional: '1' }))).toMatchObject({
      decision: { verdict: 'trim' },
      halt: false,
    });
  });

  it('denies on a missing field, on unreadable input and on text where a number belongs', () => {
    const reasons = [
      { daily_loss_pct: null },
      { size: { __expr: '1' } },
      { size: 'many' },
      { leverage: true },
    ].map((over) => gate.decide(order(over)).reason);
    expect(reasons).toEqual(['policy-error', 'bad-input', 'policy-error', 'policy-error']);
  });

  it('denies only the actions that a policy pack covers once its review is overdue', () => {
    const late = NOON + 7 * 86_400_000;
    expect(gate.decide(order({}, late))).toMatchObject({
      verdict: 'deny',
      reason: 'review-overdue',
    });
    expect(createGate({ set, overdue: 'say' }).decide(order({}, late)).verdict).toBe('allow');
    const snapshot = {
      ...order({}, late),
      name: 'reporter.event.snapshot.v1',
      principal: 'agent:desk/rita',
      input: { audience: ['desk'] },
    };
    expect(gate.decide(snapshot).verdict).toBe('allow');
  });

  it('lets a capability permit an action that no role permits, within its limits', () => {
    const terms = {
      actions: ['hedger.*'],
      resources: ['venue:*'],
      limits: { size: 10_000 },
      expires: NOON + 1,
      holder: '',
    };
    const capability = { id: 'c', links: [terms], holder: '', expires: NOON + 1 };
    const capable = createGate({
      set,
      capabilities: (who) => (who === 'agent:desk/ann' ? [capability] : []),
    });
    const small = cover({ residual_exposure_pct: '0.5', size: '1' });
    const large = cover({ residual_exposure_pct: '0.5', size: '1.0001' });
    expect(capable.decide(small).verdict).toBe('allow');
    expect(capable.decide(large).verdict).toBe('deny');
    expect(gate.decide(small).verdict).toBe('deny');
  });
});

describe('the comparison with the Cedar engine', () => {
  it('reports a mismatch only for a compiled policy with a changed operator', () => {
    const wrong = loaded.value.cedar.map(({ id, json }) => ({
      id,
      json: JSON.parse(JSON.stringify(json).replace('"&&"', '"||"')) as unknown,
    }));
    const compiled = compilePolicies(wrong, set.index.actions.list());
    if (!compiled.ok) throw new Error('it compiles');
    expect(
      compareWithEngine({ ...loaded.value, set: { ...set, index: compiled.index } }, 500),
    ).toContain('Cedar');
    expect(compareWithEngine(loaded.value, 100)).toBeNull();
  });
});

const root = temporaryDirectory('policy');

function desk(
  name: string,
  reviewers: readonly { name: string; key: string }[],
): {
  top: string;
  policy: string;
  run: (
    ...args: string[]
  ) => Promise<{ code: number; document: Record<string, unknown>; text: string }>;
} {
  const top = join(root, name);
  cpSync(DESK, join(top, 'policy'), { recursive: true });
  writeFileSync(
    join(top, 'policy/reviewers.json'),
    JSON.stringify(reviewers.map(({ name: who, key }) => ({ name: who, key }))),
  );
  const run = async (
    ...args: string[]
  ): Promise<{ code: number; document: Record<string, unknown>; text: string }> => {
    const { code, out, err } = await skein(['policy', ...args], {
      tty: 'stderr',
      world: fleetOf({ repository: top, home: join(top, '.skein') }),
      now: NOON,
    }).done;
    return { code, document: JSON.parse(out) as Record<string, unknown>, text: err };
  };
  return { top, policy: join(top, 'policy'), run };
}

describe('skein policy', () => {
  const [alice, boris, carol] = ['alice', 'boris', 'carol'].map((name) => reviewer(root, name)) as [
    TestReviewer,
    TestReviewer,
    TestReviewer,
  ];

  it('names a .cedar file without any rule when it is checked and when it is activated', async () => {
    const { run, top, policy } = desk('empty', []);
    // The command compares 10,000 requests with the Cedar engine, which takes far longer with the
    // desk's rules.
    rmSync(policy, { recursive: true });
    writePolicy(top, [alice, boris], {
      ...NO_AGENTS,
      'refunds.cedar': '// forbid (principal, action, resource);\n',
    });
    const notes = ['refunds.cedar has no rule, so it permits and forbids nothing'];
    expect((await run('check')).document).toMatchObject({ notes });
    expect((await run('activate', '--key', alice.path)).document).toMatchObject({ notes });
  });

  it('checks, tests with coverage, and says which policies no case reached', async () => {
    const { run, policy } = desk('checked', []);
    expect(await run('check')).toMatchObject({
      code: 0,
      document: { policy: expect.stringMatching(/^[0-9a-f]{64}$/), limits: 9 },
    });
    expect(await run('test', '--coverage')).toMatchObject({
      code: 0,
      document: { coverage: 93, unreached: ['capable'], failed: [] },
    });
    const file = join(policy, 'tests/desk.json');
    const cases = JSON.parse(readFileSync(file, 'utf8')) as object[];
    writeFileSync(file, JSON.stringify([{ ...cases[0], expect: 'deny' }, ...cases.slice(1)]));
    const wrong = await run('test');
    expect(wrong).toMatchObject({ code: 1, document: { coverage: 93 } });
    expect(wrong.text).toContain('expected deny permitted, got allow permitted');
    writeFileSync(file, JSON.stringify(cases.slice(0, 1)));
    const poor = await run('test');
    expect(poor).toMatchObject({ code: 1, document: { failed: [] } });
    expect(poor.text).toContain('no test case covers seniors-cover');
  });

  it('enforces the review date of a pack without numeric limits, and refuses a future date', async () => {
    const { run, policy } = desk('reviewed', []);
    const head = 'name = "stops.v1"\nowner = "ann"\nreview_cadence_days = 7\n';
    const write = (day: string): void =>
      writeFileSync(
        join(policy, 'trading-risk.toml'),
        `${head}last_review = "${day}"\n[checks]\nrequire_stop_loss = true\n`,
      );
    write('2026-11-18');
    const stops = await loadPolicy(policy, NOON);
    if (!stops.ok) throw new Error(stops.problem.details.join('\n'));
    const gate = createGate({ set: stops.value.set });
    expect([NOON, NOON + 7 * 86_400_000].map((at) => gate.decide(order({}, at)).reason)).toEqual([
      'permitted',
      'review-overdue',
    ]);
    write('2126-11-18');
    expect((await run('check')).text).toContain('last_review 2126-11-18 is in the future');
  });

  it.each([
    ['opa_bundle', 'opa_bundle = "risk.tar.gz"'],
    ['hedging.fallback_strategy', '[hedging]\nfallback_strategy = "synthetic_future"'],
    ['alerts.breach_page', '[alerts]\nbreach_page = true'],
  ])('refuses a pack with %s, which would not be enforced', async (key, text) => {
    const { policy } = desk('unenforced', []);
    const head =
      'name = "stops.v1"\nowner = "ann"\nreview_cadence_days = 7\nlast_review = "2026-11-18"\n';
    writeFileSync(join(policy, 'trading-risk.toml'), `${head}${text}\n`);
    expect((await loadPolicy(policy, NOON)).problem.details).toEqual([
      `trading-risk.toml: ${key} would not be enforced: remove it`,
    ]);
  });

  it('reports all errors at once: an unknown TOML key, a Cedar template, a float and a rule that violates the schema', async () => {
    const { run, policy } = desk('wrong', [alice, boris]);
    appendFileSync(join(policy, 'trading-risk.toml'), '\n[daily_limitz]\nmax_loss_pct = 1\n');
    appendFileSync(
      join(policy, 'desk.cedar'),
      '\n@id("typo") forbid (principal, action, resource) when { context.input.sise > 1 };\n',
    );
    const { code, document } = await run('check');
    expect(code).toBe(1);
    expect((document['details'] as string[]).join('\n')).toMatch(
      /daily_limitz is not a known key[\s\S]*typo: /,
    );
    writeFileSync(
      join(policy, 'desk.cedar'),
      'permit (principal == ?principal, action, resource);',
    );
    expect(JSON.stringify((await run('check')).document)).toContain('template');
    writeFileSync(
      join(policy, 'desk.cedar'),
      'permit (principal, action, resource) when { 1.5 == 1.5 };',
    );
    expect((await run('check')).code).toBe(1);
    writeFileSync(join(policy, 'desk.cedar'), '// nothing\n\n');
    writeFileSync(
      join(policy, 'later.cedar'),
      '@id("typo")\npermit (principals, action, resource);\n',
    );
    writeFileSync(join(policy, 'zebra.cedarschema'), '\nentity');
    expect((await run('check')).document['details']).toEqual([
      expect.stringMatching(/daily_limitz/),
      expect.stringMatching(/^later\.cedar:2: .*principals/),
      expect.stringMatching(/^zebra\.cedarschema:2: /),
    ]);
  });

  it('needs two reviewers to activate and one to roll back, and detects tampered policy files', async ({
    annotate,
  }) => {
    await annotate('compares with the Cedar engine for each signature');
    const { run, policy, top } = desk('active', [alice, boris]);
    const sign = async (by: TestReviewer): Promise<ActivationReport> => {
      const signed = await activate(top, [by], NOON);
      if (!signed.ok) throw new Error(signed.problem.what);
      return signed.value;
    };
    expect(openGate(policyFiles(top))).toEqual({ ok: true, value: null });
    expect(await run('activate', '--key', carol.path)).toMatchObject({
      code: 3,
      document: { what: expect.stringContaining('not the key of a reviewer') },
    });
    for (const _twice of [1, 2]) {
      expect(await sign(alice)).toMatchObject({ active: false, signed: ['alice'] });
    }
    expect(readFileSync(join(top, '.skein/.gitignore'), 'utf8')).toBe('*\n');
    const first = await sign(boris);
    expect(first).toMatchObject({ active: true, signed: ['alice', 'boris'], previous: null });
    const ledger = policyStore(join(top, '.skein'));
    const early = readFileSync(ledger);

    const gate = openGate(policyFiles(top));
    if (!gate.ok || gate.value === null) throw new Error('no gate');
    expect(gate.value.policy).toBe(first.policy);
    expect(gate.value.decide(order()).verdict).toBe('allow');

    // Carol is no reviewer. She gets a capability from one, and can pass on less of it but not
    // more.
    const capability = join(top, 'capability.json');
    const small = cover({ residual_exposure_pct: '0.5', size: '1' });
    const terms = ['--action', 'hedger.*', '--resource', 'venue:*', '--hours', '9000'];
    expect((await run('grant', '--key', carol.path, '--to', carol.path, ...terms)).code).toBe(3);
    const granted = await run(
      'grant',
      '--key',
      alice.path,
      '--to',
      carol.path,
      ...terms,
      '--limit',
      'size=1',
    );
    writeFileSync(capability, JSON.stringify(granted.document));
    const wider = ['--action', '*', '--resource', 'venue:*', '--hours', '9000'];
    expect(
      await run('grant', capability, '--key', carol.path, '--to', boris.path, ...wider),
    ).toMatchObject({
      code: 3,
      document: { what: expect.stringContaining('widens actions') },
    });
    expect(
      (await run('accept', capability, '--key', boris.path, '--as', 'agent:desk/ann')).code,
    ).toBe(3);
    expect(gate.value.explain(small).decision.verdict).toBe('deny');
    expect(
      (await run('accept', capability, '--key', carol.path, '--as', 'agent:desk/ann')).code,
    ).toBe(0);
    const capable = openGate(policyFiles(top));
    expect(capable.ok && capable.value!.explain(small).decision.verdict).toBe('allow');

    // The next set takes the trader's permission away: shadow says so before, and the reviewers
    // sign the number.
    const before = readFileSync(join(policy, 'desk.cedar'), 'utf8');
    writeFileSync(
      join(policy, 'desk.cedar'),
      before.replace(
        'Role::"trader", action == Action::"order',
        'Role::"hedger", action == Action::"order',
      ),
    );
    const cases = join(policy, 'tests/desk.json');
    const trader = JSON.parse(readFileSync(cases, 'utf8')) as { principal: string; type: string }[];
    writeFileSync(
      cases,
      JSON.stringify(
        trader.map((each) =>
          each.type.startsWith('order.') && each.principal.endsWith('ann')
            ? { ...each, principal: 'agent:desk/hugo' }
            : each,
        ),
      ),
    );
    expect(await run('shadow')).toMatchObject({
      code: 0,
      document: {
        replayed: 1,
        changed: 1,
        differences: [{ before: 'allow permitted', after: 'deny no-permit' }],
      },
    });
    await sign(boris);
    gate.value.decide(order()); // whoever is at work goes on
    expect(await sign(alice)).toMatchObject({
      active: true,
      previous: first.policy,
      evidence: { decisionsChanged: 1 },
    });
    const after = openGate(policyFiles(top));
    expect(after.ok && after.value?.decide(order()).reason).toBe('no-permit');

    expect((await run('explain', `message/o-1@${first.policy}`)).text).toContain('deny no-permit');

    const asked = join(top, 'asked.json');
    writeFileSync(
      asked,
      JSON.stringify({
        type: 'order.intent.route.v2',
        principal: 'agent:desk/hugo',
        resource: 'venue:lmax',
        input: order({ size: '6' }).input,
        at: '2026-11-20T12:00:00Z',
      }),
    );
    const why = await run('explain', asked);
    writeFileSync(
      asked,
      JSON.stringify({ type: 'any', principal: 'a', resource: 'b', input: { a: { __expr: '1' } } }),
    );
    expect((await run('explain', asked)).text).toContain('invalid __entity, __extn or __expr');
    expect(why.text).toContain(
      'size 6.0 -> 5.0, because of trading_risk.v1/per_symbol.XAUUSD.max_position',
    );

    expect(await run('rollback', '--key', boris.path)).toMatchObject({
      code: 0,
      document: { policy: first.policy },
    });
    const { document: state } = await run('explain');
    expect(state).toMatchObject({
      active: first.policy,
      history: [
        { by: ['alice', 'boris'] },
        { by: ['boris', 'alice'] },
        { kind: 'rollback', by: ['boris'] },
      ],
    });

    // Beyond a limit that nothing is trimmed to, where the pack asks for a halt: the rules of halts
    // hear of it.
    const seen: Observed[] = [];
    const host = openActiveGate(
      policyFiles(top),
      ruleGate([]),
      () => [],
      (one) => void seen.push(one),
    );
    if (!host.ok) throw new Error('no gate');
    expect(
      [order(), order({ size: '9' }), order({ daily_drawdown_pct: '11' })].map(
        (one) => host.value.decide(one).verdict,
      ),
    ).toEqual(['allow', 'trim', 'deny']);
    expect(seen).toMatchObject([
      {
        breach: 'limit',
        source: 'agent:desk/ann',
        detail: expect.stringContaining('max_drawdown_pct'),
      },
    ]);

    // Whoever can write the files can stop the gate, but not make it say something else.
    const whole = readFileSync(ledger);
    const damaged = Buffer.from(whole);
    const at = damaged.indexOf('"decisionsChanged":1');
    damaged.write('"decisionsChanged":0', at);
    expect(at).toBeGreaterThan(0);
    for (const forged of [damaged, early]) {
      writeFileSync(ledger, forged);
      expect(openGate(policyFiles(top)).ok).toBe(false);
    }
    rmSync(ledger);
    expect(openGate(policyFiles(top)).ok).toBe(false);
    writeFileSync(ledger, whole);
    expect(openGate(policyFiles(top)).ok).toBe(true);
    const file = join(top, `.skein/policy/sets/${first.policy}.json`);
    writeFileSync(file, readFileSync(file, 'utf8').replaceAll('"permit"', '"forbid"'));
    expect(openGate(policyFiles(top)).ok).toBe(false);
  });
});
