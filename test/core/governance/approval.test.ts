import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { decimal } from '../../../src/core/governance/extensions.ts';
import { createGate, makePolicySet } from '../../../src/core/governance/index.ts';
import { decimalOfNumber, isLessDecimal } from '../../../src/core/governance/values.ts';
import { loadRestriction } from '../../../src/platform/policy/restriction.ts';
import { defineContract } from '../../../src/core/protocol/index.ts';
import { cedarEngine, PolicyFiles } from '../../../src/runtime/embedded/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const request = (input, name = 'shop.intent.refund.v1') =>
  ({
    kind: 'message',
    id: '1',
    name,
    principal: 'a',
    resource: 'b',
    input,
    approvals: [],
    at: 0,
    retried: false,
  }) as const;

describe('the policy verdict that asks for approval', () => {
  const decide = (text: string) => {
    const { policies } = cedarEngine().parse(text);
    const { set } = makePolicySet({
      policies,
      schema: {},
      packs: [],
      entities: [],
      reviewers: [],
      contracts: [],
    });
    return createGate({ set }).decide(request({}));
  };
  const [permit, forbid] = ['permit', 'forbid'].map(
    (effect) => `${effect} (principal, action, resource);`,
  );

  it.each([
    [
      `${permit} @approval("one") ${forbid} @approval("two") ${forbid}`,
      { verdict: 'ask', why: 'one; two' },
    ],
    [`${permit} @approval ${forbid}`, { verdict: 'ask', why: 'policy policy1 requires approval' }],
    [`${permit} @approval("one") ${forbid} ${forbid}`, { verdict: 'deny', reason: 'forbidden' }],
    [`@approval("one") ${forbid}`, { verdict: 'deny', reason: 'no-permit' }],
    [
      `${permit} @approval("x") forbid (principal, action, resource) when { context.input.no };`,
      { reason: 'policy-error' },
    ],
  ])(
    'is given only if an action is permitted and nothing but @approval rules forbid it: %s',
    (text, expected) => expect(decide(text)).toMatchObject(expected),
  );
});

it('numbers converted to Cedar decimals compare as in JavaScript, with each other and with decimal literals', () => {
  const number = fc.oneof(
    fc.double({ noNaN: true, noDefaultInfinity: true }),
    fc.integer().map((n) => n / 1e6),
  );
  const property = fc.property(number, number, fc.integer(), (a, b, n) => {
    expect(isLessDecimal(decimalOfNumber(a), decimalOfNumber(b))).toBe(a < b);
    const literal = (n / 1e6).toFixed(4);
    expect(isLessDecimal(decimal(literal), decimalOfNumber(n / 1e6))).toBe(
      Number(literal) < n / 1e6,
    );
    expect(isLessDecimal(decimalOfNumber(n / 1e6), decimal(literal))).toBe(
      n / 1e6 < Number(literal),
    );
  });
  fc.assert(property, { seed: 1, numRuns: 500 });
});

describe("a program's own policy", () => {
  const Refund = defineContract(
    'shop.intent.refund.v1',
    z.object({
      amount: z.number(),
      count: z.int().optional(),
      coupon: z.string().nullable(),
      kind: z.enum(['card', 'cash']),
      to: z.discriminatedUnion('by', [
        z.object({ by: z.literal('bank'), iban: z.string() }),
        z.object({ by: z.literal('hand') }),
      ]),
      tags: z.array(z.string()),
      extra: z.unknown(),
    }),
  );
  const vocabulary = {
    messages: [{ contract: Refund, senders: ['agent:shop/triage'], receivers: ['agent:shop/pay'] }],
    handlers: [{ activity: 'flow.pay', agent: 'agent:shop/pay', inputs: [Refund] }],
    trust: new Map(),
  };
  const when = (condition: string) =>
    `@approval("why") forbid (principal, action == Action::"shop.intent.refund.v1", resource) when { ${condition} };`;
  const verdictOf = (condition: string, input) => {
    const loaded = loadRestriction('fleet shop', when(condition), vocabulary);
    return loaded.ok ? loaded.value.decide(request(input)).verdict : loaded.problem.details;
  };

  it.each([
    [50, 'allow'],
    [19.99, 'allow'],
    [-1e21, 'allow'],
    [1e-9, 'allow'],
    [50.00001, 'ask'],
    [51, 'ask'],
    [1e15, 'ask'],
    [1e300, 'ask'],
  ])(
    "asks for approval of the amount %d only if it exceeds the rule's threshold of 50.00",
    (amount, verdict) => {
      expect(verdictOf('context.input.amount.greaterThan(decimal("50.00"))', { amount })).toBe(
        verdict,
      );
    },
  );

  it.each([
    ['context.input has count && context.input.count > 2', { count: 3 }],
    ['!(context.input has coupon)', { coupon: null }],
    [
      'context.input.kind == "cash" && context.input.tags.contains("new")',
      { kind: 'cash', tags: ['new'], extra: [0.5] },
    ],
    [
      'context.input.to has iban && context.input.to.iban like "XX*"',
      { to: { by: 'bank', iban: 'XX1' } },
    ],
  ])("asks for approval when a message satisfies the rule's condition %s", (condition, input) =>
    expect(verdictOf(condition, input)).toBe('ask'),
  );

  it.each([
    [when('context.input.amount > 50'), 'greaterThan(decimal("50.00"))'],
    [when('context.input.amout == 1'), 'amout'],
    [when('context.input.count > 1'), 'count'],
    [when('true').replace('refund', 'refunds'), 'refunds'],
    [when('true').replace('@approval', '@aproval'), 'did you mean @approval'],
    [when('principal == Agent::"triage"'), 'the names are agent:shop/triage'],
    [
      when('true').replace('principal', 'principal == Agent::"agent:shop/pay"'),
      'the principal is the sender',
    ],
    ['permit (principal, action, resource);', 'can only restrict'],
    ['\nforbid (', 'line 2'],
    ['missing.cedar', 'ENOENT'],
    ['', 'has no rule'],
    ['// forbid (principal, action, resource);\n', 'has no rule'],
  ])('is refused with the cause if it is invalid: %s', (text, cause) => {
    expect(loadRestriction('fleet shop', text, vocabulary).problem.details.join('\n')).toContain(
      cause,
    );
  });
});

it('reads stored policy files without a version, and refuses newer ones', () => {
  const home = temporaryDirectory('policy');
  const [hash, files] = ['a'.repeat(64), new PolicyFiles(home)];
  mkdirSync(join(home, 'policy/sets'), { recursive: true });
  writeFileSync(join(home, `policy/sets/${hash}.json`), '{"policies":[]}');
  expect(files.set(hash)).toEqual({ policies: [] });
  writeFileSync(join(home, `policy/sets/${hash}.json`), '{"format":2}');
  writeFileSync(join(home, 'policy/decisions.jsonl'), '{"format":2}\n');
  expect(() => files.set(hash)).toThrow('written by a newer Skein');
  expect(() => files.decisions(1)).toThrow('written by a newer Skein');
});
