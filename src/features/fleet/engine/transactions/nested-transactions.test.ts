import { expect, it } from 'vitest';
import { NestedTransactions } from './nested-transactions.ts';

const rewrite = (text) =>
  new NestedTransactions().rewrite(text).text.replaceAll('SAVEPOINT skein_nested', 'S');

it.each([
  ['BEGIN', 'S'],
  ['/* a /* nested */ comment */ start transaction; -- done', 'S; -- done'],
  ['BEGIN; SELECT 1; END WORK;', 'S; SELECT 1;RELEASE S;'],
  ['begin; abort', 'S;ROLLBACK TO S; RELEASE S'],
  [
    'BEGIN ISOLATION LEVEL SERIALIZABLE, READ ONLY',
    'SET TRANSACTION isolation level serializable; S; SET TRANSACTION READ ONLY',
  ],
  [
    'BEGIN; SET TRANSACTION ISOLATION LEVEL SERIALIZABLE',
    'S;RELEASE S; SET TRANSACTION isolation level serializable; S',
  ],
  [String.raw`SELECT date'\'; BEGIN; SELECT ''`, String.raw`SELECT date'\';S; SELECT ''`],
])('turns %s into savepoints', (text, expected) => {
  expect(rewrite(text)).toBe(expected);
});

it.each([
  "SELECT 'a; COMMIT; ''b'",
  String.raw`SELECT E'\'; COMMIT; '`,
  'SELECT 1 AS "; COMMIT; "',
  'SELECT 1 -- ; COMMIT',
  'SELECT 1 /* /* */ ; COMMIT; */',
  'DO $$ BEGIN PERFORM 1; END $$',
  'DO $a$ BEGIN PERFORM $$ $$; END; $a$',
  'CREATE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT CASE WHEN true THEN 1 END; END',
  'SAVEPOINT mine; ROLLBACK TO mine; ROLLBACK TO "mine"; RELEASE mine',
  'SET TRANSACTION ISOLATION LEVEL SERIALIZABLE',
])('leaves %s alone', (text) => {
  expect(rewrite(text)).toBe(text);
});

it.each([
  'COMMIT',
  'SELECT 1; rollback;',
  'BEGIN; COMMIT; END',
  'BEGIN; COMMIT AND CHAIN',
  "PREPARE TRANSACTION 'a'",
])('refuses %s', (text) => {
  expect(() => rewrite(text)).toThrow('must not end the transaction itself');
});

it('lets the code roll back a transaction whose text has failed before its COMMIT', () => {
  const nested = new NestedTransactions();
  nested.rewrite('BEGIN; SELECT 1 / 0; COMMIT').onFailure();
  expect(nested.rewrite('ROLLBACK').text).toContain('ROLLBACK TO');
  expect(nested.isOpen).toBe(false);
});
