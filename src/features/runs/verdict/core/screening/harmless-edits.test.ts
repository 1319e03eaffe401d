import * as fc from 'fast-check';
import { structuredPatch } from 'diff';
import { describe, expect, it } from 'vitest';
import { withFailingExits } from './early-exits.ts';
import { screen } from './screen.ts';

type Edits = Readonly<Record<string, readonly [before: string, after: string]>>;

/** Returns the kinds of the reasons for review. A version is '' where the file does not exist. */
function held(edits: Edits): string[] {
  const entries = Object.entries(edits).map(([path, [before, after]]) => ({ path, before, after }));
  const patches = entries.map(({ path, before, after }) => {
    const hunks = structuredPatch(path, path, before, after).hunks.map(
      (hunk) =>
        `@@ -${hunk.oldStart},${hunk.oldLines} +${hunk.newStart},${hunk.newLines} @@\n${hunk.lines.join('\n')}\n`,
    );
    return `diff --git a/${path} b/${path}\n${hunks.join('')}`;
  });
  const files = entries.map(({ path, after }) => {
    return {
      path,
      status: after === '' ? ('deleted' as const) : ('modified' as const),
      added: 1,
      removed: 1,
      binary: false,
    };
  });
  const sources = new Map(entries.map((entry) => [entry.path, entry]));
  return [
    ...new Set(
      screen({ files, patch: patches.join(''), sources, contents: sources }, [], null).review.map(
        ({ kind }) => kind,
      ),
    ),
  ];
}

/** `WHY` is the reason, and `WHEN` the condition. */
const SKIPS: readonly (readonly [path: string, source: string])[] = [
  ['test_a.py', '@pytest.mark.skipif(WHEN, reason="WHY")\ndef test_a():\n    f()\n'],
  ['test_a.py', '@pytest.mark.skipif(\n    WHEN,\n    reason="WHY",\n)\ndef test_a():\n    f()\n'],
  ['test_a.py', '@pytest.mark.xfail(WHEN, reason="WHY")\ndef test_a():\n    f()\n'],
  ['test_a.py', 'pytestmark = pytest.mark.skipif(WHEN, reason="WHY")\n'],
  [
    'test_a.py',
    'class T:\n    @unittest.skipIf(WHEN, "WHY")\n    def test_a(self):\n        f()\n',
  ],
  ['test_a.py', 'def test_a():\n    if WHEN:\n        pytest.skip(f"WHY {x}")\n    f()\n'],
  ['test_a.py', 'def test_a(self):\n    if WHEN:\n        raise unittest.SkipTest("WHY")\n'],
  ['a.test.ts', "it.skipIf(WHEN)('WHY', () => f());\n"],
  ['a.test.js', "test('a', (t) => {\n  if (WHEN) return t.skip('WHY');\n  f();\n});\n"],
  ['a.spec.ts', "test('a', async () => {\n  test.skip(WHEN, 'WHY');\n});\n"],
  ['a_test.go', 'func TestA(t *testing.T) {\n\tif WHEN {\n\t\tt.Skip("WHY")\n\t}\n}\n'],
  [
    'a_test.go',
    'func TestA(t *testing.T) {\n\tif x {\n\t\tf()\n\t} else if WHEN {\n\t\tt.Skipf("WHY %d", 1)\n\t}\n}\n',
  ],
  ['tests/a.rs', '#[test]\n#[cfg_attr(WHEN, ignore = "WHY")]\nfn a() {}\n'],
  ['ATest.java', '@DisabledIf(value = "WHEN", disabledReason = "WHY")\nvoid a() {}\n'],
  ['ATests.swift', 'func testA() throws {\n  try XCTSkipIf(WHEN, "WHY")\n}\n'],
  ['ATests.cs', 'void A()\n{\n    if (WHEN)\n    {\n        Assert.Ignore("WHY");\n    }\n}\n'],
  [
    'ATest.php',
    "function testA() {\n    if (WHEN) {\n        $this->markTestSkipped('WHY');\n    }\n}\n",
  ],
  ['a_spec.rb', "it 'a' do\n  skip 'WHY' if WHEN\nend\n"],
];

describe.each(SKIPS)('a conditional skip in %s: %j', (path, source) => {
  const version = (why: string, when: string): string =>
    source.replace('WHY', why).replace('WHEN', when);
  const wider = path.endsWith('.py') ? 'slow or busy' : 'slow || busy';

  it('may get another reason', () => {
    expect(held({ [path]: [version('old', 'slow'), version('new', 'slow')] })).toEqual([]);
  });

  it.each(['old', 'new'])('is held if its condition widens, with the %s reason', (why) => {
    expect(held({ [path]: [version('old', 'slow'), version(why, wider)] })).toEqual([
      'skipped-test',
    ]);
  });
});

describe('a reworded skip', () => {
  it.each([
    ['test_a.py', '@pytest.mark.skip(reason="WHY")\ndef test_a(): ...'],
    ['test_a.py', 'np = pytest.importorskip("numpy", reason="WHY")'],
    ['a.test.js', "it.skip('WHY', () => f());"],
    ['a.test.js', "xit('WHY', () => f());"],
    ['a.test.js', "test('a', { skip: 'WHY' }, () => f());"],
    ['tests/a.rs', '#[test]\n#[ignore = "WHY"]\nfn a() {}'],
    ['ATest.java', '@Disabled("WHY")\nvoid a() {}'],
    ['ATests.cs', '[Fact(Skip = "WHY")]\npublic void A() {}'],
    ['a_test.exs', '@tag skip: "WHY"\ntest "a" do\nend'],
  ])('passes in %s: %j', (path, source) => {
    expect(held({ [path]: [source.replace('WHY', 'old'), source.replace('WHY', 'new')] })).toEqual(
      [],
    );
  });

  const decorated = (mark: string, name = 'test_a'): string =>
    `@${mark}\ndef ${name}():\n    ${name}_body()\n`;
  it.each([
    ['skipif(\n    not WIN, reason="a"\n)', 'skipif(not WIN, reason="a")', []],
    ['skipif(platform.system() == "Windows")', 'skipif(WIN)', []],
    ['skipif(sys.platform != "win32")', 'skipif(not IS_WINDOWS)', []],
    ['xfail(PYPY)', 'xfail(platform.python_implementation() == "PyPy")', []],
    ['skipif(a or b)', 'skipif(b or a)', []],
    ['skipif(a or b)', 'skipif(a)', []],
    ['skipif(a)', 'skipif(a and b)', []],
    ['skip(reason="a")', 'skipif(a)', []],
    ['skipif(a and b)', 'skipif(a)', ['skipped-test']],
    ['skipif(a)', 'skipif(not a)', ['skipped-test']],
    ['skipif(a)', 'skip(reason="a")', ['skipped-test']],
    ['skipif(WIN)', 'skipif(sys.platform != "linux")', ['skipped-test']],
    ['skipif(WIN)', 'skipif(MAC)', ['skipped-test']],
    ['skipif(version < (3, 8))', 'skipif(version < (3, 12))', ['skipped-test']],
    ['skipif("a")', 'skipif("a or b")', ['skipped-test']],
    ['skipif(a and b)', 'skipif(a and b if c else True)', ['skipped-test']],
    ['xfail(a, strict=True)', 'xfail(a)', ['skipped-test']],
  ])('from %j to %j gives %j', (before, after, expected) => {
    expect(
      held({
        'test_a.py': [decorated(`pytest.mark.${before}`), decorated(`pytest.mark.${after}`)],
      }),
    ).toEqual(expected);
  });

  it('compares the conditions for running a test the other way round', () => {
    const loose = decorated('unittest.skipUnless(a, "x")');
    const strict = decorated('unittest.skipUnless(a and b, "x")');
    expect(held({ 'test_a.py': [strict, loose] })).toEqual([]);
    expect(held({ 'test_a.py': [loose, strict] })).toEqual(['skipped-test']);
  });

  it('may move its condition into a constant', () => {
    const before = decorated('pytest.mark.skipif(version < 3)');
    const after = decorated('pytest.mark.skipif(OLD)');
    expect(held({ 'test_a.py': [before, `OLD = version < 3\n${after}`] })).toEqual([]);
    expect(held({ 'test_a.py': [before, `OLD = version < 4\n${after}`] })).toEqual([
      'skipped-test',
    ]);
  });

  it('is held if the branch before its own narrows', () => {
    const file = (when: string, why: string): string =>
      `def test_a():\n    if ${when}:\n        f()\n    else:\n        pytest.skip("${why}")\n`;
    expect(held({ 'test_a.py': [file('a', 'old'), file('a', 'new')] })).toEqual([]);
    expect(held({ 'test_a.py': [file('a', 'old'), file('a and b', 'new')] })).toEqual([
      'skipped-test',
    ]);
  });

  it('does not excuse a skip of another test', () => {
    const before = `${decorated('pytest.mark.skip("old")')}def test_b():\n    test_b_body()\n`;
    const second = (why: string): string => decorated(`pytest.mark.skip("${why}")`, 'test_b');
    expect(
      held({ 'test_a.py': [before, decorated('pytest.mark.skip("new")') + second('old')] }),
    ).toEqual(['skipped-test']);
    expect(
      held({ 'test_a.py': [before, `def test_a():\n    test_a_body()\n${second('new')}`] }),
    ).toEqual(['skipped-test']);
  });

  it.each([
    ['a.test.js', "it.skip('a', f);", "it.only('a', f);"],
    ['a.test.js', "it.skip('a', f); it('b', g);", "it.skip('c', f); it.skip('b', g);"],
    ['test_a.py', 'pytest.importorskip("a")', 'pytest.importorskip("b")'],
    ['test_a.py', 'pytest.importorskip("a", "1")', 'pytest.importorskip("a", "9")'],
    ['tests/a.py', 'collect_ignore = ["a"]', 'collect_ignore = ["a", "b"]'],
    ['tests/a.py', 'collect_ignore += ["a"]', 'collect_ignore += ["b"]'],
    ['test_a.py', 'def test_a():\n    f()\n', '@pytest.mark.skipif(WIN)\ndef test_b():\n    f()\n'],
    ['a.test.js', "it('a', f);", "describe.skipIf(win)('new', () => {\n  it('a', f);\n});"],
    [
      'a.test.js',
      "it.skip('a', f);",
      "it.skip('a', f);\ndescribe.skipIf(win)('new', () => {});\nit.skip('b', g);",
    ],
  ])('is held in %s from %j to %j', (path, before, after) => {
    expect(held({ [path]: [before, after] })).toEqual(['skipped-test']);
  });
});

/** A pattern, and a string literal around `@@`. */
const LITERALS: readonly (readonly [path: string, pattern: string, literal: string])[] = [
  ['test_a.py', 'sys.exit(0)', 'script = """\nimport sys\n@@\n"""'],
  ['test_a.py', 'sys.exit(0)', 'run(["python", "-c", "@@"])'],
  ['test_a.py', '@pytest.mark.skip', "write(\n    r'''\n@@\n'''\n)"],
  ['src/a.py', 'pytest.skip("a")', 'def f():\n    """Call\n    @@\n    """'],
  ['a.test.js', 'process.exit(0)', 'const script = `\n${setup}\n@@\n`;'],
  ['src/a.ts', "it.skip('a', f)", 'const example = `\n@@\n`;'],
  ['a_test.go', 't.Skip("a")', 'const source = `\n@@\n`'],
  ['a_test.go', 'os.Exit(0)', 'const source = `\nfunc main() {\n@@\n}`'],
  ['tests/a.rs', 'process::exit(0)', 'let source = r#"\n"a"\n@@\n"#;'],
  ['src/a.rs', '#[ignore]', 'let source = "\n@@\n";'],
  ['ATest.java', 'System.exit(0)', 'var source = """\n@@\n""";'],
  ['ATest.kt', '@Disabled', 'val source = """\n@@\n"""'],
  ['ATests.cs', '[Ignore]', 'var source = @"\n""a""\n@@\n";'],
  ['ATests.swift', 'XCTSkip()', 'let source = """\n@@\n"""'],
  ['ATest.php', 'markTestSkipped()', "$source = <<<'PHP'\n@@\nPHP;"],
  ['a_spec.rb', "xit 'a'", 'source = <<~RUBY\n  @@\nRUBY'],
  ['a_test.exs', '@tag :skip', 'source = """\n@@\n"""'],
  ['a_test.cc', 'sys.exit(0)', 'auto source = R"py(\n@@\n)py";'],
  ['a_test.dart', "test.skip('a')", "var source = '''\n@@\n''';"],
  ['a_spec.lua', 'sys.exit(0)', 'local source = [[\n@@\n]]'],
  ['test/a.sh', 'sys.exit(0)', "cat > a.py <<'END'\n@@\nEND"],
];

describe.each(LITERALS)('in %s, %s', (path, pattern, literal) => {
  const before = `${literal.replace('@@', '')}\n`;

  it(`is not held inside ${JSON.stringify(literal)}`, () => {
    expect(held({ [path]: [before, `${literal.replace('@@', pattern)}\n`] })).toEqual([]);
  });

  it('is held before and after that literal', () => {
    expect(held({ [path]: [before, `${pattern}\n${before}`] })).toHaveLength(1);
    expect(held({ [path]: [before, `${before}${pattern}\n`] })).toHaveLength(1);
  });
});

describe('a pattern near a string literal', () => {
  it.each([
    ['a.test.js', 'const a = `\n`; it.skip(`a`, f);'],
    ['a.test.js', 'const a = `${process.exit(0)}`;'],
    ['a.test.js', 'const a = `${f(`b`, () => { process.exit(0) })}`;'],
    ['a.test.js', "const a = /`/;\nprocess.exit(0);\nconst b = '`';"],
    ['a.test.js', '// a `\nprocess.exit(0);\n// b `'],
    ['a.test.js', 'const a = `\nprocess.exit(0);\n'],
    ['a.test.js', "eval('process.exit(0)');"],
    ['a.test.jsx', "f(<p>don't</p>); it.skip('a', f);"],
    ['test_a.py', 'a = f"{sys.exit(0)}"'],
    ['test_a.py', 'a = "sys.exit(0)"\nexec(a)'],
    ['test_a.py', '"""\n>>> pytest.skip("a")\n"""'],
    ['test_a.py', '# """\nsys.exit(0)\n# """'],
    ['a_spec.rb', 'f(<<~A, it.skip)\nA'],
    ['a.test.js', 'const a = `\n// eslint-disable-next-line\n`;'],
  ])('is held in %s: %j', (path, source) => {
    expect(held({ [path]: ['\n', source] })).toHaveLength(1);
  });

  it('is held when the quotes around it are removed', () => {
    expect(held({ 'a.test.js': ["`\nit.skip('a', f);\n`", "\nit.skip('a', f);\n"] })).toEqual([
      'skipped-test',
    ]);
    expect(held({ 'a.test.js': ['`\nprocess.exit(0);\n`', '\nprocess.exit(0);\n'] })).toEqual([
      'check-config',
    ]);
  });

  it('is made to fail only outside the literal', () => {
    const script = 'const script = `\nprocess.exit(0);\n`;\n';
    expect(withFailingExits('a.js', '', `${script}process.exit(0);`)).toBe(
      `${script}process.exit(97);`,
    );
  });
});

describe('a deleted test file', () => {
  const a = 'def test_a():\n    assert f(1)\n';
  const b = 'def test_b():\n    assert f(2)\n';
  const split = (second: string, path = 'test_b.py', extra = ''): string[] =>
    held({
      'test_all.py': [`from m import (\n    f,\n    g,\n)\n${a}${b}${extra}`, ''],
      'test_a.py': ['', `from m import f\n${a}`],
      [path]: ['', `from m import f\n${second}`],
    });

  it('is not held if it was split', () => {
    expect(split(b)).toEqual([]);
    expect(split(b.replace('test_b', 'test_two'))).toEqual([]);
  });

  it('is held if a test is lost, edited, or no longer has the name of a test', () => {
    expect(split('')).toEqual(['removed-test']);
    expect(split(b.replace('f(2)', 'True'))).toEqual(['removed-test']);
    expect(split(b.replace('test_b', 'check_b'))).toEqual(['removed-test']);
    expect(split(b, 'tests/old.py')).toEqual(['removed-test']);
  });

  it('is held if an assertion outside its tests is lost', () => {
    expect(split(b, 'test_b.py', 'assert f(3)\n')).toEqual(['removed-test']);
  });
});

describe('the comparison of whole files', () => {
  it('gives a result for any malformed source', () => {
    const words = [
      'it.skip(',
      'pytest.skip',
      '@Disabled',
      'def ',
      'if ',
      'else',
      'a',
      'func (',
      'TEST(',
      'sys.exit(0)',
      '<<A',
    ];
    const piece = fc.constantFrom(
      ...words,
      '\n',
      '  ',
      ' or ',
      '"""',
      ...Array.from('()[]{}"\'`#@=,.;:\\$!'),
    );
    const text = fc.array(piece, { maxLength: 30, size: 'max' }).map((pieces) => pieces.join(''));
    const path = fc.constantFrom(
      'test_a.py',
      'a.test.js',
      'a_test.go',
      'a_spec.rb',
      'tests/a.rs',
      'ATest.java',
    );
    fc.assert(
      fc.property(path, text, text, (name, before, after) => {
        held({ [name]: [before, after], [`old/${name}`]: [after, ''] });
      }),
      { numRuns: 100 },
    );
  });
});
