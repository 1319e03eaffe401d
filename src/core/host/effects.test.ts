import { expect, it } from 'vitest';
import { canonicalJson } from '../kernel/index.ts';
import { type ActivityRequest, approvalText, type Decision } from '../ports/index.ts';
import { stateText } from './effects.ts';

it("serializes an activity's ledger entry as canonical JSON, with and without a policy decision", () => {
  const named = { room: 'r', key: 'a "key"\n', name: 'é', fence: 2, attempt: 3 };
  const request = { ...named, room: undefined, actor: 'r' } as ActivityRequest;
  expect(stateText(request, 'intended', null, null)).toBe(
    canonicalJson({ ...named, status: 'intended' }),
  );
  const trims = [{ field: 'size', before: '9', after: '1', limit: 'max' }];
  const decision: Decision = {
    verdict: 'trim',
    id: 'd',
    policy: 'p',
    reason: 'over-limit',
    input: null,
    trims,
  };
  const decided = {
    approval: approvalText(decision),
    reason: 'over-limit',
    verdict: 'trim',
    trims,
  };
  expect(stateText(request, 'done', decision, 'ab')).toBe(
    canonicalJson({ ...named, ...decided, status: 'done', outcome: 'ab' }),
  );
});
