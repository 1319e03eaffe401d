import { expect, test } from 'vitest';
import { classifyProviderError, classifyUnreachable } from './provider-errors.ts';

test.each([
  [
    'You exceeded your current quota, please check your plan and billing details.',
    429,
    'quota',
    undefined,
  ],
  ['You exceeded your current quota. Please retry in 20.5s.', 429, 'rate-limit', 20_500],
  ['Rate limit reached for requests per day. Please try again in 8s.', 429, 'usage-limit', 8000],
  ['Rate limit reached. Please try again in 1m30s.', null, 'rate-limit', 90_000],
  [
    'You have exhausted your capacity on this model. Your quota will reset after 2h10m.',
    429,
    'usage-limit',
    7_800_000,
  ],
  ["You've hit your limit · resets 3pm", 429, 'usage-limit', undefined],
  ["Internal error: You're out of extra usage · resets 3pm (UTC)", null, 'usage-limit', undefined],
  [
    'You’ve hit your usage limit. Visit the settings to purchase more credits or try again later.',
    null,
    'usage-limit',
    undefined,
  ],
  ["Sorry, you've hit a rate limit. Please try again in 2 hours.", 429, 'usage-limit', 7_200_000],
  ['Your workspace is out of credits. Add credits to continue.', null, 'quota', undefined],
  ['You hit your spend cap set in your workspace.', null, 'quota', undefined],
  ["You've hit your monthly spend limit", 429, 'quota', undefined],
  ['Quota exceeded. Check your plan and billing details.', null, 'quota', undefined],
  ['Server is temporarily limiting requests (not your usage limit)', 429, 'rate-limit', undefined],
  ['Insufficient Balance', 402, 'quota', undefined],
  [
    'Your access token could not be refreshed. Please log out and sign in again.',
    null,
    'login',
    undefined,
  ],
  ['The security token is invalid', 403, 'login', undefined],
  ['Blocked by the content filter', 403, undefined, undefined],
  ['Invalid input: "add a rate limit for unauthorized users"', 400, undefined, undefined],
  ['unexpected status 404 Not Found: no model called rate-limit', null, undefined, undefined],
  ['Internal server error', 500, 'rate-limit', undefined],
  ['unexpected status 502 Bad Gateway', null, 'rate-limit', undefined],
  ['Internal error: API Error: 504 upstream', null, 'rate-limit', undefined],
])(
  'classifies the provider error "%s" with HTTP status %s as %s',
  (message, status, kind, retryAfterMs) => {
    const refusal = classifyProviderError({ message, status });
    expect(refusal?.kind).toEqual(kind);
    expect(refusal?.retryAfterMs).toEqual(retryAfterMs);
  },
);

test.each([
  [{ message: 'API Error: Unable to connect to API (ECONNREFUSED)' }, true],
  [{ message: 'stream disconnected before completion: error sending request for url' }, true],
  [{ message: 'the endpoint cannot be reached', isOwn: true, isUnreachable: true }, true],
  [{ message: 'Invalid input: "handle ECONNREFUSED"', status: 400 }, false],
  [{ message: 'fetch failed', isOwn: true }, false],
  [{ message: 'Prompt is too long' }, false],
])(
  'decides whether the error %j means that the provider is unreachable (expected: %s)',
  (error, expected) => {
    expect(classifyUnreachable(error) !== null).toBe(expected);
  },
);

test('a long provider error is truncated to one line of 400 characters that ends in an ellipsis', () => {
  expect(classifyProviderError({ message: `a\nb${'c'.repeat(1000)}`, status: 401 })?.message).toBe(
    `a b${'c'.repeat(396)}…`,
  );
});

test('a long Retry-After is a usage limit with a reset time, unless that time is absurd', () => {
  const refusal = (retryAfterMs: number) =>
    classifyProviderError({ message: 'no', status: 429, retryAfterMs }, 1000);
  expect(refusal(300_000)).toEqual({ kind: 'rate-limit', message: 'no', retryAfterMs: 300_000 });
  expect(refusal(3_600_000)).toMatchObject({ kind: 'usage-limit', resetsAt: 3_601_000 });
  expect(refusal(1e18)).toEqual({ kind: 'usage-limit', message: 'no' });
});
