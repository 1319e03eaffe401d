import { expect, test } from 'vitest';
import { ANSWER_BYTES_MAX, answerDigest, encodeAnswer, excerpt } from './answers.ts';

test.for([
  [undefined, ''],
  [{ text: 'yes' }, 'yes'],
  [{ text: 'yes', score: 1 }, '{"text":"yes","score":1}'],
  [[0, false, null], '[0,false,null]'],
  [0, '0'],
])("an agent's return value %j is encoded as the answer text %j", ([value, answer]) => expect(encodeAnswer(value)).toBe(answer));

test("the size limit of an agent's answer counts bytes and is named in the error", () => {
  expect(encodeAnswer('x'.repeat(ANSWER_BYTES_MAX))).toHaveLength(ANSWER_BYTES_MAX);
  expect(() => encodeAnswer('é'.repeat(ANSWER_BYTES_MAX))).toThrow('has 2097152 bytes; the limit is 1048576');
});

test('shortening a long answer never splits a character, and different answers keep different digests', () => {
  for (const length of [179, 199, 998, 999]) {
    const [a, b] = ['a', 'b'].map((end) => `${'x'.repeat(length)}😀${'y'.repeat(50)}${end}`);
    expect(answerDigest(a).isWellFormed()).toBe(true);
    expect(answerDigest(a).length <= 200).toBe(true);
    expect(excerpt(a).isWellFormed()).toBe(true);
    expect(answerDigest(a)).not.toBe(answerDigest(b));
  }
});
