/** The kinds of matches that docs/reference/memory.md#recall promises. */
import { expect, it } from 'vitest';
import { engram, searchIn } from '../features/memory/recall-index.ts';

it.each([
  ['fail', 'failing'],
  ['buy', 'bought'],
  ['база', 'базы'],
  ['cafe', 'Café'],
  ['Zuerich', 'Zürich'],
  ['api', 'ＡＰＩ'],
  ['数据库', '生产数据库很慢'],
  ['猫', '我的猫'],
  ['食べる', '食べました'],
  ['서울은', '서울에서'],
  ['Datenbank', 'Produktionsdatenbank'],
  ['Serverproblem', 'ein Problem am Server'],
  ['user', 'getUserById'],
  ['max_retries', 'maxRetries'],
  ['settings', 'src/settings.py'],
  ['5.1', 'v5.1.3', '1.5', '5.10'],
  ['C#', 'C#', 'C', 'C++'],
  ['conf*', 'configuration'],
])('the query %s finds only "%s"', async (query, wanted, ...unwanted) => {
  const search = searchIn([wanted, ...unwanted].map((text, n) => engram(n, text)));
  const { found } = await search({ text: query });
  expect(found.map(({ text }) => text)).toEqual([wanted]);
});
