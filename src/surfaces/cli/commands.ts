/**
 * The command table, in the order of `skein --help`. Every invocation loads it, so implementations
 * are imported on demand.
 */
import { AUDIT } from './help/audit.ts';
import type { CommandGroup, Commands } from './help/command.ts';
import { CONTROL, FURTHER_CONTROLS } from './help/control.ts';
import { FLEET } from './help/fleet.ts';
import { MESH } from './help/mesh.ts';
import { INSPECT, REVIEW, RUNNING, SETUP } from './help/runs.ts';
import { INTEGRATIONS, MEMORY_AND_FLOWS } from './help/services.ts';

export const GROUPS: readonly CommandGroup[] = [
  { title: 'Run agents', commands: RUNNING },
  { title: 'Review and land changes', commands: REVIEW },
  { title: 'Run a fleet', commands: FLEET },
  { title: 'Set up', commands: SETUP },
  { title: 'Inspect runs', commands: INSPECT },
  { title: 'Stop and restrict agents', commands: CONTROL },
  { title: 'Audit and recover', commands: AUDIT },
  { title: 'Operate a mesh', commands: MESH },
  { title: 'Memory, flows and contracts', commands: MEMORY_AND_FLOWS },
  { title: 'Connect other programs', commands: INTEGRATIONS },
  {
    title: 'Further controls',
    commands: FURTHER_CONTROLS,
    forms: [
      ['halt --kill', 'Halt permanently'],
      ['mesh freeze', 'Give no new work to a part of a mesh'],
      ['task cancel', 'Cancel a task, as cancel does'],
    ],
  },
];

export const COMMANDS: Commands = Object.fromEntries(
  GROUPS.flatMap(({ commands }) => Object.entries(commands)),
);

/** The commands and flags that were removed, each with what to do instead. */
export const REMOVED: ReadonlyMap<string, string> = new Map([
  ['fleet', 'use skein shards'],
  [
    'mesh up',
    'a mesh is the members of a fleet: declare its agents in a fleet file, and run skein up',
  ],
  ['mesh down', 'stop the process that runs the fleet'],
  ['mesh add', "raise an agent's instances, or join members with skein mesh token"],
  ['mesh kill', "end a member's process, or quarantine it with skein mesh freeze"],
  [
    'mesh jobs',
    'repeat skein delegate with its --key; skein mesh incidents lists the jobs that a standalone mesh left open',
  ],
  ['mesh answer', 'answer in the inbox of skein console'],
  ['mesh cancel', 'interrupt skein delegate, which cancels its task'],
  ['mesh --consents', 'offer the contract with an agent that always approves'],
  [
    'mesh --capability',
    'give the person offers; their name and the names of those contracts are their capabilities',
  ],
  ['mesh backup', 'use skein backup'],
  ['mesh restore', 'read the file with skein mesh conflicts FILE and skein mesh incidents FILE'],
  ['simulate mesh', "use skein simulate FLEET_FILE, which also simulates a fleet's mesh"],
  ['broadcast --strategy', 'use skein mesh act --strategy'],
  ['ask --strategy', 'leave out --strategy; --sample sets how many members are asked'],
  ['ask --at', 'leave out --at; skein mesh act has a target time'],
  ['delegate --strategy', 'leave out --strategy; skein ask addresses many members'],
  ['delegate --at', 'leave out --at; skein mesh act has a target time'],
  ['delegate --quorum', 'leave out --quorum; skein ask addresses many members'],
  ['shards init', 'use skein init --shards, which writes a fleet of three shards'],
  [
    'shards --name',
    'give a shard of your fleet "instances", and add one with skein shards spawn SHARD',
  ],
  ['shards --foreground', 'define the shards in a fleet, and run skein up'],
  ['memory seal', 'use skein memory encrypt'],
  ['up --no-standby', 'leave out --no-standby: every node is active, also without NATS'],
  ['watch --no-standby', 'leave out --no-standby: every node is active, also without NATS'],
  ['reject --yes', 'leave out --yes: skein reject never asks for confirmation'],
]);

/** What `skein --help` shows; it must fit on a screen of 24 lines. */
export const EVERYDAY: readonly { readonly title: string; readonly names: readonly string[] }[] = [
  {
    title: 'Give coding agents tasks',
    names: ['run', 'watch', 'check', 'review', 'approve', 'reply', 'land', 'pr'],
  },
  { title: 'Run a fleet of your own agents', names: ['init', 'up', 'send'] },
  {
    title: 'For both',
    names: ['status', 'explain', 'console', 'halt', 'resume', 'cancel', 'doctor'],
  },
];

/**
 * Maps commands that users expect from other tools to Skein's equivalent, for "did you mean" hints.
 */
export const SUGGESTIONS: ReadonlyMap<string, string> = new Map(
  Object.entries({
    stop: 'halt',
    pause: 'halt',
    start: 'up',
    dev: 'up --watch',
    ui: 'console',
    dashboard: 'console',
    retry: 'dlq retry',
    ps: 'status',
    ls: 'runs',
    list: 'runs',
    diff: 'review',
    cost: 'status',
    spend: 'status',
  }),
);
