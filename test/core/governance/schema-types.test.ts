/**
 * Entities and inputs are read as the schema declares them, so that no form of a value switches a
 * `forbid` off.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { compareWithEngine, loadPolicy } from '../../../src/platform/policy/policy.ts';
import { createGate, makePolicySet } from '../../../src/core/governance/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const schemaOf = (type: string): string => `
  entity Team; entity Level enum ["low", "high"]; entity Resource;
  namespace Org { entity Unit; type Place = { unit: Unit, net: ipaddr }; }
  type Money = decimal;
  entity Agent { it?: ${type} } tags ${type};
  action "do pay" appliesTo {
    principal: Agent, resource: Resource, context: { input: { it?: ${type} }, at: datetime, retried: Bool, capable: Bool }
  };`;

const PLACES = {
  attribute: ['principal has it', 'principal.it'],
  tag: ['principal.hasTag("it")', 'principal.getTag("it")'],
  input: ['context.input has it', 'context.input.it'],
};

const ann = (more: object) => [
  { uid: { type: 'Agent', id: 'ann' }, parents: [], attrs: {}, ...more },
];

function load(type: string, condition: string, entities: unknown) {
  const folder = temporaryDirectory('typed');
  const forbids = Object.entries(PLACES).map(
    ([id, [has, value]]) =>
      `@id("${id}") forbid (principal, action, resource) when { ${has} && ${value}${condition} };`,
  );
  writeFileSync(join(folder, 'p.cedarschema'), schemaOf(type));
  writeFileSync(
    join(folder, 'p.cedar'),
    ['@id("anyone") permit (principal, action, resource);', ...forbids].join('\n'),
  );
  writeFileSync(join(folder, 'entities.json'), JSON.stringify(entities));
  return loadPolicy(folder, 0);
}

async function loaded(type: string, condition: string, entities: unknown) {
  const outcome = await load(type, condition, entities);
  if (!outcome.ok) throw new Error(outcome.problem.details.join('\n'));
  return outcome.value;
}

const pay = (set: Parameters<typeof createGate>[0]['set'], input: object) =>
  createGate({ set }).explain({
    kind: 'effect',
    id: '1',
    name: 'pay',
    principal: 'ann',
    resource: 'any',
    input,
    approvals: [],
    at: 0,
    retried: false,
  });

const interns = { type: 'Team', id: 'interns' };

describe('a forbid rule', () => {
  it.for<[string, string, unknown, unknown]>([
    ['Team', ' == Team::"interns"', interns, { type: 'Team', id: 'staff' }],
    ['Team', ' == Team::"interns"', { __entity: interns }, { type: 'Team', id: 'staff' }],
    ['Set<Team>', '.contains(Team::"interns")', [interns], []],
    ['Set<{ team: Team }>', '.contains({ team: Team::"interns" })', [{ team: interns }], []],
    ['Level', ' == Level::"low"', { type: 'Level', id: 'low' }, { type: 'Level', id: 'high' }],
    ['Money', ' == decimal("1.5")', '1.50', '1.51'],
    [
      '{ sum: __cedar::decimal }',
      '.sum == decimal("1.5")',
      { sum: { fn: 'decimal', arg: '1.5' } },
      { sum: '2.0' },
    ],
    ['datetime', ' == datetime("2026-01-01")', '2026-01-01T00:00:00Z', '2026-01-02'],
    ['duration', ' == duration("1h")', '60m', '61m'],
    [
      'Org::Place',
      ' == { unit: Org::Unit::"a", net: ip("10.0.0.1") }',
      { unit: { type: 'Org::Unit', id: 'a' }, net: '10.0.0.1' },
      { unit: { type: 'Org::Unit', id: 'a' }, net: '10.0.0.2' },
    ],
    ['{ type: String, id: String }', '.id == "interns"', interns, { type: 'Team', id: 'staff' }],
  ])(
    'matches a value of type %s in attributes, tags and inputs, as the Cedar engine does (%s, %j)',
    async ([type, condition, forbidden, other]) => {
      const policy = await loaded(
        type,
        condition,
        ann({ attrs: { it: forbidden }, tags: { it: forbidden } }),
      );
      expect(pay(policy.set, { it: forbidden })).toMatchObject({
        policies: ['attribute', 'tag', 'input'],
        errors: [],
      });
      expect(policy.notes.join()).not.toContain('entities.json');
      expect(compareWithEngine(policy, 5)).toBeNull();
      const { set } = await loaded(
        type,
        condition,
        ann({ attrs: { it: other }, tags: { it: other } }),
      );
      expect(pay(set, { it: other }).decision.verdict).toBe('allow');
    },
  );
});

describe('a value that does not have the type that the Cedar schema declares', () => {
  it.for<[string, string, unknown, string]>([
    [
      'Team',
      ' == Team::"interns"',
      'interns',
      'it: the schema declares entity of type Team, but the value is string',
    ],
    [
      'Team',
      ' == Team::"interns"',
      { type: 'Teem', id: 'interns' },
      'but the value is entity of type Teem',
    ],
    [
      'Level',
      ' == Level::"low"',
      { type: 'Level', id: 'Low' },
      `Level::"Low" is not in the schema's enumeration`,
    ],
    ['Long', ' == 5', '5', 'declares long, but the value is string'],
    ['Set<Long>', '.contains(5)', ['5'], 'declares long, but the value is string'],
    ['{ n: Long }', ' == { n: 5 }', { n: '5' }, 'n: the schema declares long'],
    ['Money', ' == decimal("1.5")', '1.50000', 'more than 4 digits'],
  ])(
    'is refused in entities.json, and causes a denial in an input or a stored policy set: %s (%s, %j)',
    async ([type, condition, value, message]) => {
      const entities = ann({ attrs: { it: value } });
      expect(await load(type, condition, entities)).toMatchObject({
        problem: { details: [expect.stringContaining(message)] },
      });
      const { set, cedar, schema } = await loaded(type, condition, []);
      const denied = (policy: string) => ({
        decision: { verdict: 'deny', reason: 'policy-error' },
        errors: [{ policy, message: expect.stringContaining(message) }],
      });
      const clean = await loaded(type, condition, ann({}));
      expect(pay(clean.set, { it: value })).toMatchObject(denied('input'));
      const stored = makePolicySet({
        ...set,
        policies: cedar,
        schema,
        entities: [...entities, ...entities],
      });
      expect(stored.ok && pay(stored.set, {})).toMatchObject(denied('attribute'));
    },
  );
});

it('an entity attribute missing from the Cedar schema gets a note, and the policies still decide as in the Cedar engine', async () => {
  const policy = await loaded(
    'Team',
    ' == Team::"interns"',
    ann({ attrs: { it: interns, desk: 4 } }),
  );
  expect(policy.notes).toContainEqual(
    expect.stringMatching(/^entities\.json does not match the schema: .*desk/),
  );
  expect(pay(policy.set, {}).policies).toEqual(['attribute']);
  expect(compareWithEngine(policy, 20)).toBeNull();
});
