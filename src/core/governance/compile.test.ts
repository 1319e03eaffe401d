import { describe, expect, it } from 'vitest';
import {
  type PolicyEvaluation,
  compilePolicies,
  decide,
  EntityRef,
  readEntities,
  readRecord,
  withActions,
} from './index.ts';

const ANY = { op: 'All' };
type Json = Readonly<Record<string, unknown>>;

function policy(body: unknown, parts: Json = {}): Json {
  const conditions = body === null ? [] : [{ kind: 'when', body }];
  return { effect: 'permit', principal: ANY, action: ANY, resource: ANY, conditions, ...parts };
}

const value = (json: unknown): Json => ({ Value: json });
const context = (attr: string): Json => ({ '.': { left: { Var: 'context' }, attr } });
const act = (id: string): Json => ({ __entity: { type: 'Action', id } });

function ask(
  policies: Readonly<Record<string, Json>>,
  given: Json = {},
  action = 'read',
): PolicyEvaluation {
  const entities = readEntities([
    { uid: { type: 'Action', id: 'read' }, parents: [{ type: 'Action', id: 'any' }] },
  ]);
  const record = readRecord(given);
  const compiled = compilePolicies(
    Object.entries(policies).map(([id, json]) => ({ id, json })),
    entities.ok ? entities.value : [],
  );
  if (!compiled.ok || !record.ok) {
    throw new Error(compiled.ok ? 'context' : compiled.problems[0]!.problem);
  }
  return decide(compiled.index, {
    principal: new EntityRef('U', 'ann'),
    action: new EntityRef('Action', action),
    resource: new EntityRef('R', 'doc'),
    context: record.value,
    entities: withActions(compiled.index, []),
  });
}

function refusal(json: unknown): string {
  const compiled = compilePolicies([{ id: 'p', json }]);
  return compiled.ok ? 'compiled' : compiled.problems[0]!.problem;
}

describe('a policy decision', () => {
  it('denies when no policy matches', () => {
    expect(ask({})).toEqual({ decision: 'deny', cedar: 'deny', reasons: [], errors: [], held: [] });
  });

  it('denies when a forbid policy fails to evaluate, although Cedar would skip it', () => {
    const { decision, cedar, reasons, errors } = ask({
      open: policy(null),
      guard: policy(context('missing'), { effect: 'forbid' }),
    });
    expect(decision).toBe('deny');
    expect(cedar).toBe('allow');
    expect(reasons).toEqual(['open']);
    expect(errors).toEqual([{ policy: 'guard', message: 'the record has no attribute "missing"' }]);
  });

  it('lists the matching forbid policies and the permits that they override', () => {
    const { decision, reasons, held } = ask({
      open: policy(null),
      guard: policy(value(true), { effect: 'forbid' }),
    });
    expect(decision).toBe('deny');
    expect(reasons).toEqual(['guard']);
    expect(held).toEqual(['open', 'guard']);
  });

  it('matches one action with `action ==`, and also its descendants with `action in`', () => {
    const is = policy(null, { action: { op: '==', entity: act('any') } });
    const within = policy(null, { action: { op: 'in', entities: [act('any')] } });
    expect(ask({ is }).decision).toBe('deny');
    expect(ask({ within }).decision).toBe('allow');
    expect(ask({ is }, {}, 'any').decision).toBe('allow');
    expect(ask({ within, open: policy(null) }, {}, 'unheard of').reasons).toEqual(['open']);
  });

  it('fails on overflow instead of rounding, at both ends of 64 bits', () => {
    const max = { Long: '9223372036854775807' };
    const min = { neg: { arg: { Long: '9223372036854775808' } } };
    const sum = policy({
      '==': { left: { '+': { left: max, right: value(1) } }, right: value(0) },
    });
    const difference = policy({
      '==': { left: { '-': { left: min, right: value(1) } }, right: value(0) },
    });
    const even = policy({
      '==': { left: { '-': { left: { neg: { arg: max } }, right: value(1) } }, right: min },
    });
    expect(ask({ sum, difference, even }).errors.map((each) => each.policy)).toEqual([
      'sum',
      'difference',
    ]);
    expect(ask({ even }).decision).toBe('allow');
  });

  it('compares objects by their own properties, ignoring inherited ones', () => {
    const has = (attr: string): Json => policy({ has: { left: { Var: 'context' }, attr } });
    expect(ask({ a: has('toString'), b: has('__proto__'), c: has('constructor') }).held).toEqual(
      [],
    );
  });
});

describe('the compiler', () => {
  it('refuses an operator that it does not know', () => {
    expect(refusal(policy({ matches: { left: value('a'), right: value('a') } }))).toBe(
      'the operator "matches" is not supported',
    );
    expect(refusal(policy({ '==': { left: value(1), right: value(1) }, '!=': {} }))).toBe(
      'an expression must have exactly one operator',
    );
  });

  it('refuses templates, floats, nulls and numbers that were rounded', () => {
    expect(refusal(policy(null, { principal: { op: '==', slot: '?principal' } }))).toContain(
      'templates',
    );
    expect(refusal(policy({ '==': { left: value(1.5), right: value(1) } }))).toContain(
      'write a decimal',
    );
    expect(refusal(policy({ '==': { left: value(null), right: value(1) } }))).toContain(
      'a value must be',
    );
    expect(refusal(policy({ '==': { left: value(2 ** 60), right: value(1) } }))).toContain(
      'was rounded during parsing',
    );
    expect(refusal({ ...policy(null), effect: 'maybe' })).toBe('unknown effect maybe');
    expect(refusal({ ...policy(null), extra: 1 })).toBe('unknown policy field "extra"');
  });

  it('rejects excessive nesting instead of overflowing the stack', () => {
    let body: Json = value(true);
    for (let i = 0; i < 1_000; i++) body = { '!': { arg: body } };
    expect(refusal(policy(body))).toContain('nested deeper');
  });

  it('puts no policy text into the generated code', () => {
    const evil = '"); process.exit(1); ("';
    const compiled = compilePolicies([
      {
        id: evil,
        json: policy({
          '==': { left: { '.': { left: { Var: 'context' }, attr: evil } }, right: value(evil) },
        }),
      },
      {
        id: 'b',
        json: policy(
          { Record: { [evil]: value(1) } },
          { resource: { op: 'is', entity_type: evil } },
        ),
      },
      {
        id: 'c',
        json: policy({ like: { left: value(evil), pattern: ['Wildcard', { Literal: evil }] } }),
      },
    ]);
    expect(compiled.ok && /exit|\(1\)/.test(compiled.source)).toBe(false);
    expect(compiled.ok && compiled.source.replace(`'use strict';`, '').match(/["'`\\]/)).toBeNull();
  });

  it('refuses two policies with one id', () => {
    const compiled = compilePolicies([
      { id: 'p', json: policy(null) },
      { id: 'p', json: policy(null) },
    ]);
    expect(compiled.ok).toBe(false);
  });
});

describe('entities', () => {
  it('are rejected for a cycle or a duplicate with different attributes', () => {
    const circle = readEntities([
      { uid: { type: 'U', id: 'a' }, parents: [{ type: 'U', id: 'b' }] },
      { uid: { type: 'U', id: 'b' }, parents: [{ type: 'U', id: 'a' }] },
    ]);
    const twice = readEntities([
      { uid: { type: 'U', id: 'a' }, attrs: { x: 1 } },
      { uid: { type: 'U', id: 'a' }, attrs: { x: 2 } },
    ]);
    const compiled = compilePolicies([]);
    for (const each of [circle, twice]) {
      expect(() => compiled.ok && each.ok && withActions(compiled.index, each.value)).toThrow(
        expect.objectContaining({ message: expect.stringMatching(/own ancestor|defined twice/) }),
      );
    }
  });

  it('refuse floats, nulls and escapes that are not known', () => {
    for (const bad of [
      { a: 1.5 },
      { a: null },
      { a: { __extn: { fn: 'eval', arg: '1' } } },
      { a: { __expr: 'x' } },
      { a: 2 ** 53 },
    ]) {
      expect(readRecord(bad).ok).toBe(false);
    }
  });
});
