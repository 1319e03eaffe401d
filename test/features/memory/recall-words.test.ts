/** Which words find which memories. */
import { readFileSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { memory } from '../../../src/core/contracts/index.ts';
import { porter } from '../../../src/features/memory/io/recall/stem.ts';
import { engram, searchIn } from './recall-index.ts';
import { tiered } from '../../seeds.ts';

async function found(texts: readonly string[], text: string) {
  const answer = await searchIn(texts.map((each, i) => engram(i + 1, each)))({ text });
  return answer.found.map((each) => each.text);
}

const FINDS: Record<string, string[]> = {
  'the tests are failing': ['why does the test fail', 'failure', 'TESTED'],
  'Bo is allergic to peanuts': ['peanut allergy', 'allergies', "Bo's"],
  'we bought new caches and optimised the queries': ['buy', 'caching', 'optimization', 'query'],
  'we deployed OAuth2 and added retries': ['deployment', 'oauth', 'add', 'retry'],
  'Die Rechnungsnummer und Zeitzone der Häuser, Katzen und Kinder': [
    'Rechnungen',
    'Zone',
    'Haus',
    'Katze',
    'Kind',
  ],
  'قاعدة البيانات': ['بيانات'],
  'the configuration is running': ['conf*', 'configurat*', 'runn*'],
  'le café est fermé à Zürich': ['cafe', 'cafe\u0301', 'FERME', 'Zurich', 'Zuerich'],
  'cafe\u0301 in der Straße bei Mueller': ['café', 'strasse', 'Müller'],
  'Łódź, İstanbul, Tiếng Việt, ΟΔΌΣ': ['lodz', 'istanbul', 'tieng', 'οδος'],
  'ＡＰＩ ﬁle ｻｰﾊﾞｰ hy\u00adphen': ['api', 'file', 'サーバー', 'hyphen'],
  'резервная копия базы ещё создаётся': ['база', 'резервную', 'копии', 'еще'],
  'डेटाबेस धीमा है, كَتَبَ': ['डेटाबेस', 'كتب'],
  生产环境的数据库每天凌晨备份: ['数据库', '备份', '数据库什么时候备份', '环境'],
  '使用Redis作为缓存，我的猫喜欢茶': ['redis', '缓存', '猫', '茶', '猫在哪里'],
  本番環境のデータベースは東京にあります: [
    '東京',
    'データベース',
    'データベースはどこですか',
    '本番',
  ],
  '昨日すしを食べました。サーバを再起動': ['食べる', 'すし', 'すしが好き', 'サーバー', '起動'],
  '데이터베이스를 서울에서 배포했습니다': [
    '데이터베이스',
    '데이터베이스가',
    '서울',
    '서울은 어디',
    '배포',
    '배포하다',
  ],
  '집에 고양이가 있다': ['집', '집에서', '고양이', '고양이를'],
  ฐานข้อมูลสำรองทุกวัน: ['ข้อมูล', 'สำรอง'],
  'Die Produktionsdatenbankverbindung zum Hauptserver im Krankenhaus': [
    'Datenbank',
    'Verbindung',
    'Produktion',
    'Server',
    'Haus',
  ],
  'Die Verbindung zur Datenbank ist ein Problem für die Sicherung': [
    'Datenbankverbindung',
    'Datenbanken',
    'Sicherungsproblem',
  ],
  'getUserById throws in HTTPServer': [
    'user',
    'getUserById',
    'get_user_by_id',
    'getuserbyid',
    'getUser',
    'http',
    'server',
  ],
  'set MAX_RETRY_COUNT in src/config/app_settings.py': [
    'retry',
    'maxRetryCount',
    'app_settings.py',
    'src/config',
    'settings',
  ],
  'needs python3.11, utf8 and v5.1.3': ['python', '3.11', 'UTF-8', '5.1', 'v5.1', '5.1.3'],
  'ported from C# to C++17 by e-mail 🚀': ['c#', 'C++', 'email', '🚀'],
};

describe.each(Object.entries(FINDS))('a memory with the text %s', (text, queries) => {
  it.each(queries)('is recalled by the query %s', async (query) => {
    expect(
      await found([text, 'unrelated', '无关内容', 'それは関係ないです', '관계없는 글'], query),
    ).toEqual([text]);
  });
});

it.each([
  ['5.1', 'needs 5.1', ['needs 1.5', 'needs 5.10', 'needs 15.1', '5 of 1']],
  ['C#', 'written in C#', ['written in C++', 'written in C', 'written in F#']],
  ['C++', 'written in C++.', ['written in C#', 'written in C']],
  ['C', 'written in C', ['written in C#', 'written in C++']],
  ['JavaScript', 'written in javascript', ['written in Java', 'a shell script']],
  ['getUserById', 'getUserById is slow', ['the user is slow', 'getOrderById is slow']],
  ['port', 'the port is open', ['support is closed', 'an important report']],
  ['東京', '東京にあります', ['京都にあります']],
  ['**log** now', 'log it', ['login']],
])(
  'the query %s recalls only "%s", and no text with a similar word',
  async (query, text, others) => {
    expect(await found([...others, text], query)).toEqual([text]);
  },
);

it.each([
  ['Datenbank', 'die Datenbank ist gerade sehr langsam', 'die Datenbankverbindung'],
  ['user_service.py', 'see user_service.py', 'see user_service.go and main.py'],
  ['US region', 'the US region is slow', 'EU region'],
  ['数据库', '数据库很慢', '车库里的数据'],
  ['5.1.3', 'fixed in 5.1.3', 'fixed in 5.1.4'],
])('the query %s ranks the exact match first', async (query, text, other) => {
  expect((await found([other, text], query))[0]).toBe(text);
});

it('does not report the parts of a matched word as unmatched', async () => {
  expect(await searchIn([engram(1, 'send an email')])({ text: 'e-mail' })).toMatchObject({
    found: [{}],
    gaps: [],
  });
});

it('reads a query of thousands of words to its end', async () => {
  const query = `${Array.from({ length: 3000 }, (_, i) => `word${i}`).join(' ')} migration`;
  const { found: results, gaps } = await searchIn([engram(1, 'migrations need a backup')])({
    text: query,
  });
  expect(results).toHaveLength(1);
  expect(gaps).toEqual([expect.stringMatching(/^no memory matches "word0", .* and 2988 more$/)]);
});

it('recall interprets no query as search syntax, and finds any memory by its own text', async () => {
  const syntax = fc.constantFrom(
    '"',
    '*',
    ' OR ',
    'NEAR(',
    ':',
    '^',
    '=',
    '@',
    '~',
    '-',
    '.',
    '_',
    "'",
    '#',
    '++',
    '\0',
    '1',
    'ー',
  );
  const unit = fc.oneof(
    syntax,
    fc.string({ unit: 'binary', maxLength: 2 }),
    fc.string({ unit: 'grapheme', maxLength: 3 }),
  );
  await fc.assert(
    fc.asyncProperty(fc.string({ unit, minLength: 1 }), async (text) => {
      const answer = await searchIn([engram(1, text)])({ text });
      expect(memory.RecalledEvent.explain(answer)).toEqual([]);
      expect(answer.found).toHaveLength(1);
    }),
    { seed: 21, numRuns: tiered(40, 300) },
  );
});

it("stems like SQLite's implementation of Porter's algorithm", () => {
  const words = [
    ...new Set(
      readFileSync('LICENSE', 'utf8')
        .toLowerCase()
        .match(/[a-z]{4,}/g),
    ),
  ];
  const database = new DatabaseSync(':memory:');
  database.exec(
    'CREATE VIRTUAL TABLE t USING fts5(a, tokenize = porter); CREATE VIRTUAL TABLE v USING fts5vocab(t, instance)',
  );
  words.push(
    ...'ponies caresses agreed hopping filing happy relational hopefulness adoption controlling generalization'.split(
      ' ',
    ),
  );
  database.prepare('INSERT INTO t VALUES (?)').run(words.join(' '));
  const stems = database.prepare('SELECT term FROM v ORDER BY offset').all();
  database.close();
  expect(words.map(porter)).toEqual(stems.map(({ term }) => term));
});
