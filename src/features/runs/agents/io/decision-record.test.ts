import { expect, it } from 'vitest';
import { DecisionReader, HOW_TO_STATE_DECISIONS, withoutBlocks } from './decision-record.ts';
import { usageReader } from './usage.ts';

const CENTS = { decision: 'Keep amounts in cents', reason: 'Is a float exact? No' };
const block = (list) => `<decisions>${JSON.stringify(list)}</decisions>`;
const MESSAGE = `Done.\n${block([CENTS])}`;
const halves = [
  MESSAGE.slice(0, MESSAGE.indexOf('amounts')),
  MESSAGE.slice(MESSAGE.indexOf('amounts')),
];
const recordOf = (text, mask?) => {
  const reader = new DecisionReader();
  reader.read(text);
  return reader.record(mask);
};

it.each([
  [
    'claude-stream-json',
    [
      { type: 'assistant', message: { content: [{ type: 'text', text: MESSAGE }] } },
      {
        type: 'assistant',
        parent_tool_use_id: 'sub',
        message: { content: [{ type: 'text', text: block([]) }] },
      },
    ],
  ],
  [
    'codex-jsonl',
    ['Done.', block([CENTS])].map((text) => ({
      type: 'item.completed',
      item: { type: 'agent_message', text },
    })),
  ],
  [
    'gemini-json',
    Array.from(MESSAGE).map((content) => ({
      type: 'message',
      role: 'assistant',
      delta: true,
      content,
    })),
  ],
  [
    'gemini-json',
    [
      { type: 'message', role: 'assistant', content: 'Done.' },
      { type: 'tool_use' },
      ...['<decisions>[', JSON.stringify(CENTS), ']</decisions>'].map((content) => ({
        type: 'message',
        role: 'assistant',
        delta: true,
        content,
      })),
    ],
  ],
  ['acp-jsonl', halves.map((text) => ({ type: 'text', text }))],
  ['skein-jsonl', [{ type: 'text', text: MESSAGE }]],
  ['aider-text', [...halves.join('\n').split('\n'), 'Tokens: 12k sent, 850 received.']],
])(
  "extracts the agent's <decisions> block from output in the format %s, and removes it from the last message",
  (format, lines) => {
    const reader = usageReader(format);
    for (const line of lines) reader.feed(typeof line === 'string' ? line : JSON.stringify(line));
    expect(reader.usage().said).toBe('Done.');
    expect(reader.decisions.record()).toEqual({ status: 'stated', decisions: [CENTS], omitted: 0 });
  },
);

it.each([
  ['I decided to use cents, because floats round.', 'none'],
  [HOW_TO_STATE_DECISIONS, 'none'],
  ['Use the <decisions> tag.', 'none'],
  [`${MESSAGE}${block([])}`, 'none'],
  [`${MESSAGE}\n${HOW_TO_STATE_DECISIONS}`, 'stated'],
  [`<decisions>\n\`\`\`json\n[{"decision": "a"}]\n\`\`\`\n</decisions>`, 'stated'],
  ['<decisions>- cents</decisions>', 'unreadable'],
  [block([CENTS, null]), 'unreadable'],
  [block(CENTS), 'unreadable'],
  [halves[0], 'unreadable'],
])("classifies the design decisions in the agent's message %j as %s", (text, status) => {
  expect(recordOf(text).status).toBe(status);
});

it("keeps an agent's question that follows an unclosed <decisions> block", () => {
  const reader = new DecisionReader();
  expect(reader.read('Which currency?', reader.read(halves[0]))).toBe('Which currency?');
});

it("limits the number and length of an agent's recorded decisions, marks the cuts, and masks secrets before cutting", () => {
  const long = {
    decision: `${'x'.repeat(228)}the-secret-value and more`,
    reason: `a\n\u001Bb${'😀'.repeat(200)}`,
  };
  const { decisions, omitted } = recordOf(block(Array.from({ length: 8 }, () => long)), (text) =>
    text.replaceAll('the-secret-value', '********'),
  );
  expect(decisions.length).toBe(6);
  expect(omitted).toBe(2);
  expect(decisions[0].decision).toBe(`${'x'.repeat(228)}****** [cut]`);
  expect(decisions[0].reason.slice(0, 3)).toBe('a b');
  expect(decisions[0].reason.isWellFormed()).toBe(true);
});

it("does not mistake an echoed block of the prompt for the agent's decisions", () => {
  const task = `Fix this output:\n<decisions>\n${JSON.stringify([{ decision: 'Use floats' }], null, 2)}\n</decisions>`;
  const prompt = `${HOW_TO_STATE_DECISIONS}\n${task}`;
  const wrapped = prompt.replaceAll('"reason"', '"rea\nson"');
  for (const echo of [
    prompt,
    JSON.stringify({ prompt }),
    wrapped,
    block([{ decision: '...', reason: '...' }]),
  ]) {
    const reader = new DecisionReader(JSON.stringify([task]));
    expect(reader.read(echo)).not.toContain('<decisions>');
    expect(reader.record().status).toBe('none');
    reader.read(`${MESSAGE}\n${echo}`);
    expect(reader.record().decisions).toEqual([CENTS]);
  }
});

it("removes a truncated <decisions> block from the agent's last message, and keeps the text around it", () => {
  const cut = ['<decisions>[', '  {"decision": "Is a float exact?",', '   "reason": "No'];
  expect(withoutBlocks(`Done.\n${cut.join('\n')}`)).toBe('Done.');
  expect(withoutBlocks(`${cut.join('\n')}\nWhich currency?`)).toBe('Which currency?');
  const reader = usageReader('aider-text');
  for (const line of ['Done.', ...cut]) reader.feed(line);
  expect(reader.decisions.finish(reader.usage().said)).toBe('Done.');
});
