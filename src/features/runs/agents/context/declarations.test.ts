import { expect, it } from 'vitest';
import { findDeclarations } from './declarations.ts';

const signatures = (path: string, text: string): string[] =>
  findDeclarations(path, text).map(({ signature }) => signature);

it.each([
  [
    'a.ts',
    '\uFEFFexport async function load<T = string>(\r\n  path: string, // where\r\n  { a }: Options,\r\n): Promise<{ b: T }> {\r\n  call(1);\r\n}\r\nfunction hidden() {}',
    ['export async function load<T = string>(path: string, { a }: Options): Promise<{ b: T }>'],
  ],
  [
    'a.ts',
    'export class Cart {\n  add(item: Item): void {\n    log(item);\n  }\n  #hidden() {}\n}\nexport const sum = (a: number, b = 1): number => a + b;',
    ['export class Cart', 'add(item: Item): void', 'export const sum = (a: number, b = 1): number'],
  ],
  [
    'a.cjs',
    'function parse(text) {\n  run(text);\n}\nexports.VERSION = 3;',
    ['function parse(text)', 'exports.VERSION'],
  ],
  [
    'a.py',
    'class Cart(Base):\n    def add(self, item) -> None:\n        pass\n    def _hidden(self): pass\ndef größe(a): return 42',
    ['class Cart(Base)', 'def add(self, item) -> None', 'def größe(a)'],
  ],
  [
    'a.go',
    'type Cart struct {\n}\nfunc (c *Cart) Add(item Item) error {\n}\nfunc hidden() {}',
    ['type Cart struct', 'func (c *Cart) Add(item Item) error'],
  ],
  [
    'a.rs',
    "pub fn parse<'a, 'b>(text: &'a str) -> Part<'b> {\n}\nfn hidden() {}",
    ["pub fn parse<'a, 'b>(text: &'a str) -> Part<'b>"],
  ],
  [
    'a.ts',
    "export function open(mode: 'read' | 'write' = 'read') {}",
    ["export function open(mode: 'read' | 'write' = '…')"],
  ],
  [
    'A.java',
    'public final class Cart {\n    public static List<Item> of(int n) {\n    }\n    private void hidden() {}\n}',
    ['public final class Cart', 'public static List<Item> of(int n)'],
  ],
  [
    'a.kt',
    'data class Item(val n: Int)\nfun total(items: List<Item>): Int = 0',
    ['data class Item(val n: Int)', 'fun total(items: List<Item>): Int'],
  ],
  [
    'A.cs',
    'namespace N {\n    public class Cart {\n        public int Total() => 0;',
    ['public class Cart', 'public int Total()'],
  ],
  ['a.php', '<?php\nfunction total($items) {\n}', ['function total($items)']],
  ['a.rb', 'class Cart\n  def empty?\n  end\nend', ['class Cart', 'def empty?']],
  [
    'a.c',
    'static int hidden(void) {}\nchar *copy(const char *s)\n{\n}',
    ['char *copy(const char *s)'],
  ],
  ['a.sh', 'deploy() {\n  true\n}', ['deploy()']],
  ['a.txt', 'export function no() {}', []],
])('finds the declarations of %s', (path, text, expected) => {
  expect(signatures(path, text)).toEqual(expected);
});

it.each([
  [
    'a.ts',
    'export const KEY = "s3cret";\nexport function login(key = \'s3cret\', o = { key: "s3cret" }) { return "s3cret"; }',
  ],
  ['a.ts', 'export const a: string = `s3cret`; // s3cret\nexport const f = () => "s3cret";'],
  ['a.py', 'KEY = "s3cret"\ndef login(key: str = b"s3cret"): return "s3cret"'],
  ['a.go', 'const Key = "s3cret"'],
  ['a.ex', 'defmodule A do\n  def key, do: "s3cret"\nend'],
])('keeps values out of the signatures of %s', (path, text) => {
  expect(signatures(path, text)).not.toEqual([]);
  expect(signatures(path, text).join()).not.toContain('s3cret');
});
