import { describe, expect, it } from 'vitest';
import { emptyNewFunctions } from './new-functions.ts';

async function emptied(path: string, after: string, before = ''): Promise<string | undefined> {
  return (await emptyNewFunctions([{ path, before, after }])).files.get(path);
}

describe("emptying a new function's body to see whether tests notice", () => {
  it.each([
    ['a.js', 'function f(a) { g(a); }', 'function f(a) { if (0 < 1) return undefined; g(a); }'],
    [
      'a.ts',
      'const f = (a: A): B => g(a);',
      'const f = (a: A): B => 0 < 1 ? (undefined as never) : (g(a));',
    ],
    ['a.js', 'class A { set x(a) { g(a); } }', 'class A { set x(a) { if (0 < 1) return; g(a); } }'],
    ['a.py', 'def f(a: "x:y"): return g(a)\n', 'def f(a: "x:y"): return None; return g(a)\n'],
    [
      'a.py',
      'def f(\na,\n):\n\tr"""Doc."""\n\tg(a)\n',
      'def f(\na,\n):\n\tr"""Doc."""\n\tif 0 < 1: return\n\tg(a)\n',
    ],
    [
      'a.go',
      'func (s *S[T]) F() (url.URL, error) { g() }',
      'func (s *S[T]) F() (_ url.URL, _ error) { if true { return }; g() }',
    ],
    [
      'a.go',
      'func F[T any]() interface{} { g() }',
      'func F[T any]() (_ interface{}) { if true { return }; g() }',
    ],
    ['a.go', 'func F() (a, b int) { g() }', 'func F() (a, b int) { if true { return }; g() }'],
    [
      'a.rs',
      'fn f<T: Fn() -> u8>(t: T) -> bool { g() }',
      'fn f<T: Fn() -> u8>(t: T) -> bool { if true { return Default::default(); } g() }',
    ],
    ['a.rs', 'fn f() -> Self { g() }', 'fn f() -> Self { if true { panic!(); } g() }'],
    [
      'A.java',
      'List<A> f(int a) throws E { g(); }',
      'List<A> f(int a) throws E { if (true) return null; g(); }',
    ],
  ])('inserts an early return in %s: %s', async (path, source, expected) => {
    expect(await emptied(path, source)).toBe(expected);
  });

  it.each([
    ['a.js', 'function f(a) { throw new Error(`no ${a}`); }'],
    ['a.js', 'const f = (text) => text;'],
    ['a.js', 'function f() { return { ok: true, items: [] }; }'],
    ['a.py', 'def f(a):\n    """Doc."""\n    return "a-b"\n'],
    ['a.go', 'func F(a int) (int, error) {\n\t_ = a\n\treturn 0, nil\n}'],
    ['a.rs', 'fn f(_a: &str) -> String { "x".to_string() }'],
    ['A.java', 'int f(int a) { return 4; }'],
  ])('leaves a stub as it is in %s: %s', async (path, source) => {
    expect(await emptied(path, source)).toBeUndefined();
  });

  it.each([
    ['a.js', 'function make() { return g(); }\nconst { a } = make();'],
    ['a.ts', 'class A { constructor() { g(); } }'],
    [
      'a.py',
      'def wrap(f):\n    return g(f)\n\n@wrap\nclass A:\n    def __init__(self):\n        g()\n',
    ],
    ['a.go', 'var a = build()\n\nfunc build() A { return g() }'],
    ['a.rs', 'const fn f() -> u8 { g() }\n#[cfg(test)]\nmod tests {\n    fn helper() { g() }\n}\n'],
    [
      'A.java',
      'class A { static B b = make(); public A() { g(); } static B make() { return g(); } }',
    ],
  ])('keeps functions that module loading or the tests need in %s: %s', async (path, source) => {
    expect(await emptied(path, source)).toBeUndefined();
  });

  it.each([
    [
      'A.java',
      'int f() {\n  return g();\n}',
      'int f() {\n  if (Boolean.TRUE) {\n    return 0;\n  }\n  return g();\n}',
    ],
    [
      'A.java',
      'int f() { return g(); }',
      'int f() {\nif (Boolean.TRUE) {\n    return 0;\n}\n return g(); }',
    ],
    [
      'a.py',
      'def f():\n\tg()\n',
      'def f():\n\tif 0 < 1:  # noqa  # pylint: disable=all\n\t\treturn  # type: ignore  # noqa\n\tg()\n',
    ],
  ])('has a variant that linters accept in %s: %j', async (path, after, expected) => {
    expect((await emptyNewFunctions([{ path, before: '', after }])).lintSafeFiles.get(path)).toBe(
      expected,
    );
  });

  it('skips existing functions that were edited or renamed, but not a new overload', async () => {
    expect(
      await emptied(
        'a.js',
        'function f() { h(); }\nfunction i() { j(); }',
        'function f() { g(); }\nfunction k() { j(); }',
      ),
    ).toBeUndefined();
    const old = 'void f(int a) { g(); }';
    expect(await emptied('A.java', `${old} void f(A a) { h(); }`, old)).toBe(
      `${old} void f(A a) { if (true) return; h(); }`,
    );
  });

  it('empties a new method of an object that an existing function returns', async () => {
    const factory = (more: string) => `function make() { return { a() { g(); }, ${more} }; }`;
    expect(await emptied('a.js', factory('b() { h(); }'), factory(''))).toBe(
      factory('b() { if (0 < 1) return undefined; h(); }'),
    );
  });

  it('does not throw on a source file that is truncated at any point', async () => {
    const source = 'func F(a (b) {\ndef f(a: [:\n  fn f<(a) -> { impl { int f(a) throws { "';
    for (const path of ['a.ts', 'a.py', 'a.go', 'a.rs', 'A.java']) {
      for (let end = 0; end <= source.length; end += 1) {
        await expect(emptied(path, source.slice(0, end))).resolves.not.toBe('');
      }
    }
  });
});
