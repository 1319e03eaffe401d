import { expect, it } from 'vitest';
import { compactJavaScript } from '../../tools/pack/compact.ts';

it('packed code loses its comments and spaces, but not those in its literals', () => {
  const literals = '`a\n    b ${c}\n        // d` + "e\\\n    f"';
  expect(compactJavaScript(`function f() {\n  // why\n  return ${literals};\n}`)).toBe(`function f(){\nreturn ${literals}\n}\n`);
});

it('packed code loses the spaces around punctuation, except in strings and patterns', () => {
  expect(compactJavaScript("const a = b ? { c: 'd, e' } : /f, g/ ?? `h = ${i} }`;")).toBe(
    "const a=b?{c:'d, e'}:/f, g/??`h = ${i} }`;\n",
  );
});

it('packed code loses the spaces outside braces too', () => {
  expect(compactJavaScript("import { a } from 'b';\ntry { a(); } finally { a('} {'); }")).toBe(
    "import{a}from 'b';\ntry{\na()\n}\nfinally{\na('} {')\n}\n",
  );
});

it('packed code keeps a semicolon that is a statement', () => {
  expect(compactJavaScript('function f() { while (g()); }')).toBe('function f(){while(g())\n;}\n');
});
