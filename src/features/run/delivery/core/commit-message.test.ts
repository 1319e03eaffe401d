import { expect, it } from 'vitest';
import { commitBody, EARLIER_FAILURE } from './commit-message.ts';

it.each([
  ['', 'Pin a note'],
  ['Pin a note\n\n', 'Pin a note'],
  ['Pinned notes come first.\n\n', 'Pin a note\n\nPinned notes come first.'],
])('leaves out why an earlier run rejected the task, after the text %j', (written, body) => {
  const task = { id: 'pin', title: 'Pin a note', text: `${written}${EARLIER_FAILURE} exit code 1\n\nits output` };
  expect(commitBody({ run: { run: '2' }, task, attempt: { agent: 'a' } })).toBe(body);
});
