import { expect, it } from 'vitest';
import { errorPattern } from './error-pattern.ts';

it.each([
  ['order 503 timed out after 1.5s', 'order 7 timed out after 30s'],
  ['no account for ann.lee+x@example.com.', 'no account for bob@mail.example.org.'],
  [
    'row 3f2b8c1e-aaaa-4bbb-8ccc-0123456789ab at 2026-01-02T03:04:05Z',
    'row ch_9Xy at 2027-11-12T13:14:15.678+01:00',
  ],
  [
    'GET https://api.example.com/users/ann?x=1: refused',
    'GET https://api.example.com/users/bob: refused',
  ],
  [`can't find "Ann Lee" in 'north'`, `can't find "Bob" in 'south'`],
  ['429 {"type":"rate_limit","id":"req_01"}', '429 {"type":"rate_limit","id":"req_77"}'],
  ['acme has no address', 'globex has no address'],
])('groups the error messages %s and %s under one cause', (a, b) => {
  expect(errorPattern(a, ['acme'])).toBe(errorPattern(b, ['globex', 'add']));
});

it.each([
  ['courier answered 503', 'courier answered 404'],
  ['exit code 1', 'exit code 2'],
  [
    `Cannot read properties of undefined (reading 'id')`,
    `Cannot read properties of undefined (reading 'name')`,
  ],
  ['{"type":"rate_limit"}', '{"type":"overloaded"}'],
  ['https://a.example.com/x is down', 'https://b.example.com/x is down'],
])('treats the error messages %s and %s as different causes', (a, b) => {
  expect(errorPattern(a)).not.toBe(errorPattern(b));
});
