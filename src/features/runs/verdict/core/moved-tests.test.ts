import { describe, expect, it } from 'vitest';
import type { work } from '../../contracts/index.ts';
import { findMoves } from './moved-tests.ts';

const results = (names: readonly string[], state: work.TestState = 'pass') => ({
  tests: Object.fromEntries(names.map((name) => [name, state])),
});

function moves(
  path: string,
  before: string,
  after: string,
  was: string[],
  is: string[],
  state?: work.TestState,
): string[] {
  return [...findMoves(results(was), results(is, state), [{ path, before, after }])].map((pair) =>
    pair.join(' -> '),
  );
}

/**
 * A file with one test, and the name that its runner reports. `NAME` is the title, and 42 the
 * expected value.
 */
const RUNNERS: readonly (readonly [path: string, source: string, name: string])[] = [
  ['a.test.js', "test('NAME', () => assert.equal(f(), 42));", 'NAME'],
  [
    'a.test.ts',
    "describe('f', () => {\n  it('NAME', () => {\n    expect(f()).toBe(42)\n  })\n})",
    'a.test.ts > f > NAME',
  ],
  [
    'a.test.ts',
    "it.each([[1, 42]])('NAME with %d', (a, b) => expect(f(a)).toBe(b));",
    'a.test.ts > NAME with 1',
  ],
  [
    'a.test.js',
    "describe('NAME', () => {\n  for (const c of all) it(c.title, () => eq(f(c), 42));\n});",
    'NAME > one',
  ],
  ['a.test.js', 'test.serial(`NAME`, (t) => t.is(f(), 42));', 'a › NAME'],
  [
    'test_a.py',
    '@pytest.mark.parametrize("n", [42])\ndef test_NAME(n):\n    assert f() == n\n',
    'test_a.py::test_NAME[n0]',
  ],
  [
    'test_a.py',
    'class T(TestCase):\n    def test_NAME(self):\n        self.assertEqual(f(), 42)\n',
    'test_a.T.test_NAME',
  ],
  [
    'test_a.py',
    'class T(TestCase):\n    def test_NAME(self):\n        self.assertEqual(f(), 42)\n',
    'test_NAME (a.T.test_NAME)',
  ],
  [
    'a_test.go',
    'func TestNAME(t *testing.T) {\n\tcheck(t, F(), 42)\n}\n',
    'example.com/a TestNAME',
  ],
  [
    'a_test.go',
    'func TestF(t *testing.T) {\n\tt.Run("is NAME", func(t *testing.T) { check(42) })\n}',
    'a TestF/is_NAME',
  ],
  ['a_test.go', 'func (s *Suite) TestNAME() {\n\ts.Equal(42, F())\n}\n', 'a TestSuite/TestNAME'],
  [
    'src/lib.rs',
    'mod tests {\n    #[test]\n    fn NAME() {\n        assert_eq!(f(), 42);\n    }\n}\n',
    'tests::NAME',
  ],
  [
    'ATest.java',
    'class ATest {\n  @Test\n  void NAME() {\n    assertEquals(42, f());\n  }\n}',
    'p.ATest > NAME',
  ],
  [
    'ATest.java',
    'class ATest {\n  @Test\n  @DisplayName("is NAME")\n  void a() { eq(42, f()); }\n}',
    'p.ATest > is NAME',
  ],
  [
    'ATest.kt',
    'class ATest {\n  @Test\n  fun `is NAME`() {\n    assertEquals(42, f())\n  }\n}',
    'p.ATest > is NAME()',
  ],
  ['ASpec.scala', 'test("NAME") {\n  assert(f() == 42)\n}', 'ASpec > NAME'],
  ['ASpec.groovy', 'def "is NAME"() {\n  expect:\n  f() == 42\n}', 'ASpec > is NAME'],
  ['ATests.cs', '[Fact]\npublic void NAME()\n{\n    Assert.Equal(42, F());\n}\n', 'P.ATests.NAME'],
  ['ATests.swift', 'func testNAME() {\n  XCTAssertEqual(f(), 42)\n}', 'ATests > testNAME'],
  [
    'ATest.php',
    '<?php\npublic function testNAME(): void\n{\n    $this->assertSame(42, f());\n}\n',
    'ATest > testNAME',
  ],
  [
    'a_spec.rb',
    "describe A do\n  it 'is NAME' do\n    expect(f).to eq(42)\n  end\nend\n",
    'spec.a_spec > A is NAME',
  ],
  ['a_test.rb', 'def test_NAME\n  assert_equal 42, f\nend\n', 'ATest > test_NAME'],
  ['a_test.exs', 'test "NAME" do\n  assert f() == 42\nend\n', 'ATest > test NAME'],
  ['a_test.dart', "test('NAME', () {\n  expect(f(), 42);\n});", 'test.a > NAME'],
  ['a_test.cc', 'TEST(A, NAME) {\n  EXPECT_EQ(f(), 42);\n}', 'A.NAME'],
  ['a.bats', '@test "NAME" {\n  [ "$(f)" = 42 ]\n}', 'NAME'],
  ['a_spec.lua', 'it("NAME", function()\n  assert.equal(42, f())\nend)', 'A NAME'],
  ['test/a.pl', "subtest 'NAME' => sub {\n  is(f(), 42);\n};", 'NAME'],
];

describe.each(RUNNERS)('a renamed test in %s: %j', (path, source, name) => {
  const [before, after] = ['First', 'Second'].map((title) => source.replace('NAME', title)) as [
    string,
    string,
  ];
  const [was, is] = ['First', 'Second'].map((title) => name.replaceAll('NAME', title)) as [
    string,
    string,
  ];

  it('is paired with its new name', () => {
    expect(moves(path, before, after, [was], [is])).toEqual([`${was} -> ${is}`]);
  });

  it('is not paired if its body changes', () => {
    expect(moves(path, before, after.replace('42', '43'), [was], [is])).toEqual([]);
  });

  it('is not paired if it is skipped, fails or is no longer collected', () => {
    expect(moves(path, before, after, [was], [is], 'skip')).toEqual([]);
    expect(moves(path, before, after, [was], [is], 'fail')).toEqual([]);
    expect(moves(path, before, after, [was], ['another'])).toEqual([]);
  });
});

describe('moved tests', () => {
  const plain =
    'def test_a(db):\n    """Old."""\n    if db:\n        run(db)\n    assert f(\'x\')\n';

  it('keep their body when they move into a class and are formatted', () => {
    const method =
      'class TestF:\n    def test_b(self, db):\n        if db:  # why\n            run(\n                db,\n            )\n        assert f("x")\n';
    expect(moves('t.py', plain, method, ['t.py::test_a'], ['t.py::TestF::test_b'])).toHaveLength(1);
  });

  it('change their body when an assertion is indented into a branch', () => {
    const after = plain.replace('test_a', 'test_b').replace('    assert', '        assert');
    expect(moves('t.py', plain, after, ['t.py::test_a'], ['t.py::test_b'])).toEqual([]);
  });

  it('are paired one to one', () => {
    const before = "it('a', () => f());\nit('b', () => f());";
    expect(moves('a.test.js', before, "it('c', () => f());", ['a', 'b'], ['c'])).toEqual([
      'a -> c',
    ]);
  });

  it('are told from their namesakes by the suite', () => {
    const suite = (name: string, call: string): string =>
      `describe('${name}', () => {\n  it('works', () => ${call});\n});\n`;
    const after = suite('C', 'a()') + suite('D', 'true');
    expect(
      moves(
        'a.test.js',
        suite('A', 'a()') + suite('B', 'b()'),
        after,
        ['A > works', 'B > works'],
        ['C > works', 'D > works'],
      ),
    ).toEqual(['A > works -> C > works']);
  });

  it('are not vouched for by a copy that does not run', () => {
    const after = "if (false) it('b', () => f());\nit('b', () => {});";
    expect(moves('a.test.js', "it('a', () => f());", after, ['a'], ['b'])).toEqual([]);
  });

  it('must keep their parameters', () => {
    const file = (name: string): string => `func ${name}(t *testing.T) { runAll(t, cases) }`;
    expect(
      moves('a_test.go', file('TestA'), file('TestB'), ['a TestA/hard'], ['a TestB/easy']),
    ).toEqual([]);
  });
});
