import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { expect, it } from 'vitest';
import { addingPageScript, Addresses } from './addresses.ts';

const addresses = new Addresses('preview-1.localhost');
addresses.ports.set(8000, 41_000);
const TAG = '<script src="/.skein/preview.js"></script>';

/** The results of a transformation for every division of the input into two chunks. */
async function results(input, transform) {
  const bytes = Buffer.from(input);
  const chunks = (at) => Readable.from([bytes.subarray(0, at), bytes.subarray(at)]);
  return new Set(
    await Promise.all([...bytes.keys()].map((at) => text(chunks(at).pipe(transform())))),
  );
}

it.each([
  [
    'é "http://localhost:8000/a" ws://127.0.0.1:8000',
    'é "http://preview-1.localhost:41000/a" ws://preview-1.localhost:41000',
  ],
  ['"http:\\/\\/localhost:8000"', '"http:\\/\\/preview-1.localhost:41000"'],
  ['?next=http%3A%2F%2Flocalhost%3A8000%2F', '?next=http%3A%2F%2Fpreview-1.localhost%3A41000%2F'],
  [
    `http://localhost:8000/${'a'.repeat(150)}`,
    `http://preview-1.localhost:41000/${'a'.repeat(150)}`,
  ],
  [
    'http://localhost:80001 http://localhost:800 localhost:8000',
    'http://localhost:80001 http://localhost:800 localhost:8000',
  ],
])('translates %s wherever its chunks end', async (input, expected) => {
  expect(await results(input, () => addresses.bodyForBrowser())).toEqual(new Set([expected]));
});

it("gives the application back its own address, and leaves another preview's alone", () => {
  expect(addresses.forApplication('http://preview-1.localhost:41000/a')).toBe(
    'http://localhost:8000/a',
  );
  expect(addresses.forApplication('http://preview-2.localhost:41000/a')).toBe(
    'http://preview-2.localhost:41000/a',
  );
});

it.each([
  ['<!-- a > b -->\n<!DOCTYPE html>\n<html>', `<!-- a > b -->\n<!DOCTYPE html>${TAG}\n<html>`],
  ['<h1>a</h1>', `${TAG}<h1>a</h1>`],
])('adds the page script to %j after its doctype', async (input, expected) => {
  expect(await results(input, addingPageScript)).toEqual(new Set([expected]));
});
