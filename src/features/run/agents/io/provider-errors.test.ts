import { expect, test } from 'vitest';
import { classifyProviderError } from './provider-errors.ts';

test.each([
  ['You exceeded your current quota, please check your plan and billing details.', 429, 'quota', undefined],
  ['You exceeded your current quota. Please retry in 20.5s.', 429, 'rate-limit', 20_500],
  ['Rate limit reached for requests per day. Please try again in 8s.', 429, 'quota', 8000],
  ['Rate limit reached. Please try again in 1m30s.', null, 'rate-limit', 90_000],
  ['You have exhausted your capacity on this model. Your quota will reset after 2h10m.', 429, 'quota', 7_800_000],
  ["You've hit your limit · resets 3pm", 429, 'quota', undefined],
  ['Server is temporarily limiting requests (not your usage limit)', 429, 'rate-limit', undefined],
  ['Insufficient Balance', 402, 'quota', undefined],
  ['Your access token could not be refreshed. Please log out and sign in again.', null, 'login', undefined],
  ['The security token is invalid', 403, 'login', undefined],
  ['Blocked by the content filter', 403, undefined, undefined],
  ['Invalid input: "add a rate limit for unauthorized users"', 400, undefined, undefined],
  ['unexpected status 404 Not Found: no model called rate-limit', null, undefined, undefined],
  ['Internal server error', 500, undefined, undefined],
])('"%s" with status %s is %s', (message, status, kind, retryAfterMs) => {
  const refusal = classifyProviderError({ message, status });
  expect([refusal?.kind, refusal?.retryAfterMs]).toEqual([kind, retryAfterMs]);
});

test('a long message becomes one line of 400 characters that shows the cut', () => {
  expect(classifyProviderError({ message: `a\nb${'c'.repeat(1000)}`, status: 401 })?.message).toBe(`a b${'c'.repeat(396)}…`);
});
