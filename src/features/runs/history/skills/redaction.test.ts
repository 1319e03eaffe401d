import { expect, it } from 'vitest';
import { redactedNote } from './redaction.ts';

it.each([
  'getUserByIdOrThrowError lives in src/features/runs/adapters/v2/memory/access.ts',
  'broken since 768746db3f1c2a9b8e7d6c5b4a39281706f5e4d3',
  'set NODE_OPTIONS=--max-old-space-size=4096',
  'migration 20261227_add_user_table_v2 must run first',
])('keeps the identifiers in a note: %s', (text) => {
  expect(redactedNote(text, {})).toBe(text);
});

it.each([
  'ghp_abcdefghijklmnopqrstuvwxyzABCDEFGHIJ',
  'AKIAIOSFODNN7EXAMPLE',
  'wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY',
  'sk-ant-api03-abcDEF123456abcDEF123456',
  '3f1c2a9b8e7d6c5b4a39281706f5e4d3',
  'password=hunter2hunter2',
  'from-the-environment',
])('redacts the secret %s from a note', (secret) => {
  expect(
    redactedNote(`log in with ${secret} first`, { API_TOKEN: 'from-the-environment' }),
  ).not.toContain(secret);
});
