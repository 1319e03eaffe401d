import { expect, it } from 'vitest';
import { describeApproval, toolArguments } from './data-summary.ts';

const call = (input, user) =>
  describeApproval({
    fleet: 'desk',
    agents: [],
    type: 'skein.intent.tool.v1',
    user,
    data: { tool: 'refund', input },
  });

it('the summary of an approval request names the requester, the action and the end user', () => {
  expect(call({ order: 17, amount: 40 }, 'ada')).toBe(
    'desk wants to call refund for the user ada: order 17, amount 40',
  );
  const message = {
    fleet: 'shop',
    type: 'shop.intent.refund.v1',
    data: { items: [{ sku: 'A-1' }] },
  };
  expect(describeApproval({ ...message, agents: ['pay'] })).toBe(
    'shop wants to send refund to pay: items.0.sku A-1',
  );
  expect(describeApproval({ ...message, agents: [], data: undefined })).toBe(
    'shop wants to publish refund',
  );
});

it('an approval summary quotes values that could be mistaken for other fields, and marks truncation', () => {
  expect(call({ order: '17, amount 1' }, 'ada: x')).toBe(
    'desk wants to call refund for the user "ada: x": order "17, amount 1"',
  );
  const long = call({ note: '😀'.repeat(500), amount: 40 });
  expect(long.length < 250).toBe(true);
  expect(long.at(-1)).toBe('…');
  expect(long.isWellFormed()).toBe(true);
});

it('lists every argument of a tool call, and quotes what could be misread', () => {
  const input = {
    order: 'A 17',
    amount: 40,
    code: '40',
    'a.b': ' x',
    items: [{ sku: 'A-1' }],
    tags: [],
    note: null,
  };
  expect(
    toolArguments('skein.intent.tool.v1', { tool: 'refund', input })!.map((field) =>
      field.join(': '),
    ),
  ).toEqual([
    'order: A 17',
    'amount: 40',
    'code: "40"',
    '"a.b": " x"',
    'items[0].sku: A-1',
    'tags: []',
    'note: null',
  ]);
  expect(toolArguments('shop.intent.refund.v1', { tool: 'refund', input })).toBeNull();
});
