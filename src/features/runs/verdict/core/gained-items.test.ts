import { describe, expect, it } from 'vitest';
import { withGainedItems } from './gained-items.ts';
import { namesItem } from './task-wording.ts';

const amend = (path: string, before: string, after: string): string =>
  withGainedItems(path, before, after, (name) =>
    namesItem({ title: 'Add the role of a user', text: '' }, name),
  );

/** `@@` marks where the item is added. Each value has the item `ann`. */
const VALUES: readonly (readonly [path: string, source: string, item: string])[] = [
  [
    'a.test.js',
    "it('a', () => {\n  assert.deepStrictEqual(user(), { name: 'ann'@@ });\n});",
    ", role: 'guest'",
  ],
  ['a.test.ts', "expect(keys()).toEqual([@@'ann', 'bob'])", "'role', "],
  ['a.test.ts', "expect(all()).toEqual({ users: [{ name: 'ann'@@ }] })", ', role: null'],
  ['a.test.ts', "expect(all()).toEqual([{ name: 'ann' }@@])", ", { name: 'role' }"],
  [
    'a.test.ts',
    'expect(user()).toMatchInlineSnapshot(`\n  {\n    "name": "ann",@@\n  }\n`)',
    '\n    "role": 1,',
  ],
  [
    '__snapshots__/a.test.ts.snap',
    'exports[`a 1`] = `\n{\n  "name": "ann",@@\n}\n`;\n',
    '\n  "role": 1,',
  ],
  ['test/user.expected.json', '{ "name": "ann"@@ }', ', "role": 1'],
  ['test_a.py', 'def test_a():\n    assert user() == {"name": "ann"@@}\n', ', "role": None'],
  [
    'test_a.py',
    'ANN = (\n    User(),\n    {\n        "name": "ann",@@\n    },\n)\n',
    '\n        "role": [],  # new',
  ],
  ['test_a.py', 'self.assertEqual(user(), dict(name="ann"@@))', ', role=1'],
  [
    'test_a.py',
    '@pytest.mark.parametrize("a, b", [pytest.param(User(), {"name": "ann"@@})])\ndef test_a(a, b): ...',
    ', "role": 1',
  ],
  [
    'a_test.go',
    'func TestA(t *testing.T) {\n\twant := User{Name: "ann"@@}\n\tcheck(t, want)\n}',
    ', Role: "guest"',
  ],
  [
    'a_test.go',
    'func TestA(t *testing.T) {\n\tif !reflect.DeepEqual(Keys(), []string{"ann"@@}) {\n\t\tt.Fail()\n\t}\n}',
    ', "role"',
  ],
  [
    'a_test.go',
    'var cases = []row{\n\t{in: User{}, want: map[string]int{"ann": 1@@}},\n}',
    ', "role": 2',
  ],
  ['tests/a.rs', 'fn a() {\n    assert_eq!(keys(), vec!["ann"@@]);\n}', ', "role"'],
  [
    'tests/a.rs',
    'fn a() {\n    assert_eq!(user(), User { name: "ann".into()@@ });\n}',
    ', role: None',
  ],
  ['ATest.java', 'void a() {\n  assertEquals(Map.of("name", "ann"@@), user());\n}', ', "role", 2'],
  ['ATest.java', 'void a() {\n  assertThat(keys()).containsExactly("ann"@@);\n}', ', Key.ROLE'],
  ['ATest.kt', 'assertEquals(mapOf("name" to "ann"@@), user())', ', "role" to 2'],
  ['ATests.cs', 'Assert.Equal(new[] { "ann"@@ }, Keys());', ', "role"'],
  ['ATests.swift', 'XCTAssertEqual(user(), ["name": "ann"@@])', ', "role": "a"'],
  ['ATest.php', "$this->assertSame(['name' => 'ann'@@], user());", ", 'role' => 1"],
  ['a_spec.rb', "expect(user).to eq({ :name => 'ann'@@ })", ', :role => 1'],
  ['a_test.exs', 'assert user() == %{name: "ann"@@}', ', role: 1'],
  ['a_test.dart', "expect(user(), {'name': 'ann'@@});", ", 'role': 1"],
  ['a_test.cc', 'EXPECT_THAT(Keys(), ElementsAre("ann"@@));', ', "role"'],
];

describe.each(VALUES)('an expected value in %s: %j', (path, source, item) => {
  const before = source.replace('@@', '');
  const after = source.replace('@@', item);

  it('gains an item that the task names', () => {
    expect(amend(path, before, after)).toBe(after);
  });

  it('does not gain another item', () => {
    expect(amend(path, before, after.replace(/role/i, 'secret'))).toBe(before);
  });

  it('gains nothing if it also changes an item', () => {
    expect(amend(path, before, after.replace('"ann"', '"eve"').replace("'ann'", "'eve'"))).toBe(
      before,
    );
  });
});

describe('gained items', () => {
  it('are taken over without the other edits', () => {
    const before =
      'A = {"name": 1}\n\ndef test_a():\n    assert user() == A\n    assert age() == 3\n';
    const after = 'A = {"name": 1, "role": 2}\n\ndef test_a():\n    assert user() >= A\n\nB = {}\n';
    expect(amend('test_a.py', before, after)).toBe(before.replace('1}', '1, "role": 2}'));
  });

  it('are found beside a new test with a similar value', () => {
    const before = 'eq(a(), { a: 1 });\n';
    expect(amend('a.test.js', before, 'eq(b(), { b: 1 });\neq(a(), { a: 1, role: 1 });\n')).toBe(
      'eq(a(), { a: 1, role: 1 });\n',
    );
  });

  it.each([
    ['loses an item', 'eq(f(), { a: 1, b: 2 })', 'eq(f(), { a: 1, role: 2 })'],
    ['is reordered', "eq(f(), ['a', 'b'])", "eq(f(), ['b', 'a', 'role'])"],
    ['also gains an unnamed item', 'eq(f(), { a: 1 })', 'eq(f(), { a: 1, role: 2, secret: 3 })'],
    ['repeats a key', 'eq(f(), { role: 1 })', 'eq(f(), { role: 1, role: 2 })'],
    [
      'overrides a spread',
      'const b = { role: 1 };\neq(f(), { ...b })',
      'const b = { role: 1 };\neq(f(), { ...b, role: 2 })',
    ],
    ['gains a spread', 'eq(f(), { a: 1 })', 'eq(f(), { a: 1, ...role })'],
    ['is a list of arguments', 'eq(f(1), 2)', 'eq(f(1, role), 2)'],
    ['is an argument', 'eq(f({ a: 1 }), 2)', 'eq(f({ a: 1, role: 1 }), 2)'],
    [
      'is passed in a variable',
      'const o = { a: 1 };\neq(f(o), 2)',
      'const o = { a: 1, role: 1 };\neq(f(o), 2)',
    ],
    [
      "is a table's input",
      'const t = [{ in: { a: 1 }, want: 2 }]',
      'const t = [{ in: { a: 1, role: 1 }, want: 2 }]',
    ],
    [
      'is a row of a table',
      'const t = [{ a: 1, want: 2 }]',
      'const t = [{ a: 1, role: 1, want: 2 }]',
    ],
  ])('are ignored in a value that %s', (_, before, after) => {
    expect(amend('a.test.js', before, after)).toBe(before);
  });

  it('are ignored in a data file that may be an input', () => {
    expect(amend('fixtures/user.json', '{"a": 1}', '{"a": 1, "role": 2}')).toBe('{"a": 1}');
  });
});

describe('the items that a task names', () => {
  it.each([
    ['Add `batch_size` to the info', 'batch_size', true],
    ['Report the batch size', 'batchSize', true],
    ['Accept --dry-run', '--dry-run', true],
    ['Retry on 429', '429', true],
    ['Add a `to` field', 'to', true],
    ['Add a field to users', 'to', false],
    ['Add `batch_size`', 'size', false],
    ['Add roles', 'role', false],
    ['Add the role. Do not expose the password.', 'password', false],
    ['Add the role. Do not expose the password.', 'role', true],
  ])('%j names %s: %s', (title, name, expected) => {
    expect(namesItem({ title, text: '' }, name)).toBe(expected);
  });
});
