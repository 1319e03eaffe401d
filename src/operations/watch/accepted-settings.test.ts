import { expect, it } from 'vitest';
import { changedKeys, withinAccepted } from './accepted-settings.ts';

const ACCEPTED = {
  forge: 'gitea',
  watch: { people: ['owner'] },
  agents: { coder: { command: 'code', price: 1 } },
  sandbox: { read: ['~/.aws'] },
  scopes: ['client/acme'],
  limits: { cost: 2, run: { memory: '4G' } },
};

it.for([
  { checks: ['npm run lint'] },
  { require: 'confirmed', reproduce: 'yes', candidates: 2 },
  { watch: { people: ['owner', 'colleague'], merge: 'approved', label: 'agent' } },
  { sandbox: { read: [] } },
  { limits: { cost: 0.5, 'cost-day': 10, agents: 2, run: { memory: '512M' }, each: { cost: 1 } } },
])("applies the settings change %j without the operator's approval", (change) => {
  const proposed = { ...ACCEPTED, ...change };
  expect(withinAccepted(proposed, ACCEPTED, 20)).toEqual(proposed);
});

it.for([
  ['agents.coder.command', { agents: { coder: { command: 'other', price: 1 } } }],
  ['agents.coder.price', { agents: { coder: { command: 'code', price: 0 } } }],
  [
    'agents.coder.pass-env',
    { agents: { coder: { command: 'code', price: 1, 'pass-env': ['SECRET'] } } },
  ],
  ['agents.claude.command', { agents: { ...ACCEPTED.agents, claude: { command: 'other' } } }],
  ['reproduce', { reproduce: 'sh:other' }],
  ['sandbox.enabled', { sandbox: { read: ['~/.aws'], enabled: false } }],
  ['sandbox.read', { sandbox: { read: ['~/.aws', '~/.ssh'] } }],
  ['limits.cost', { limits: { ...ACCEPTED.limits, cost: 2.01 } }],
  ['limits.cost', { limits: { run: { memory: '4G' } } }],
  ['limits.cost-day', { limits: { ...ACCEPTED.limits, 'cost-day': 11 } }],
  ['limits.run.memory', { limits: { cost: 2, run: { memory: '5000M' } } }],
  ['watch.tickets', { watch: { people: ['owner'], tickets: '../notes.md' } }],
  ['watch.base', { watch: { people: ['owner'], base: 'other' } }],
  ['scopes', { scopes: [] }],
])("a change to %s waits for the operator's approval", ([key, change]) => {
  const proposed = { ...ACCEPTED, ...change };
  const applied = withinAccepted(proposed, ACCEPTED, 10);
  expect(applied).toEqual(ACCEPTED);
  expect(changedKeys(applied, proposed)).toEqual([key]);
});
