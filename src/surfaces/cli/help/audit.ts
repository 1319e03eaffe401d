/**
 * The command table's entries for verifying, replaying and recovering recorded work. Each entry is
 * a `Command` (see `command.ts`): its help text, its flags, and a `load` function that imports its
 * implementation. Upper-case names that are spread into `flags` are shared sets of flags.
 */
import { integer } from '../../shared/flag-types.ts';
import { ON_CLUSTER_FLEET, HOME } from '../../shared/flags.ts';
import type { Commands } from './command.ts';
import { MESSAGE_FILTER } from './fleet.ts';

export const AUDIT: Commands = {
  verify: {
    usage: '[run | policy]',
    argumentsMax: 1,
    summary: 'Check that a ledger has not been altered',
    description: [
      'Recomputes the hashes and checks the signatures of a ledger: that of a run (default: the newest), of policy changes (`policy`), or of a host or mesh as `--all` names it. Without runs, the default is `--all`. Exits with 1 if anything was changed.',
      'On a node of a cluster, or with `--store`, it checks every partition and blob of the fleet against the witnesses of its nodes, and the memory in the database and on every running node. Exits with 4 if rows of the memory are marked as encrypted although the nodes use no such key.',
    ],
    flags: {
      against: {
        type: 'string',
        value: 'FILE',
        help: 'Compare with a checkpoint in a file or at s3://BUCKET/KEY; also detects a truncated or rewritten ledger',
      },
      since: {
        type: 'string',
        value: 'FILE',
        excludes: { flags: ['against', 'proof'] },
        help: 'Like --against, but trust what the checkpoint covers and read only the later entries',
      },
      all: {
        type: 'boolean',
        help: 'Verify every ledger against the witness, and detect missing ledgers',
      },
      keys: {
        type: 'string',
        value: 'FILE',
        help: 'Trusted public keys, one per line',
        default: 'the keys stored with the ledger',
      },
      checkpoint: {
        type: 'boolean',
        help: 'Print the newest signed checkpoint; with --all, one for every ledger',
      },
      to: {
        type: 'string',
        value: 'URL',
        needs: ['checkpoint'],
        help: 'With --checkpoint: also store it as a new object at s3://BUCKET/KEY',
      },
      proof: { type: 'string', value: 'N', help: 'Print an inclusion proof for entry N' },
      ...ON_CLUSTER_FLEET,
      ...HOME,
    },
    commonFlags: ['all', 'checkpoint', 'against', 'since', 'keys'],
    examples: [
      ['skein verify --all', 'Verify every ledger'],
      ['skein verify 12 --checkpoint > run-12.checkpoint', 'Save a checkpoint'],
      ['skein verify 12 --against run-12.checkpoint', 'Verify against it later'],
      ['skein verify --all --since checkpoint.txt', 'Verify only what was added since'],
    ],
    guide: 'guides/audit.md',
    load: async () => (await import('../commands/verify.ts')).verifyCommand,
  },
  proof: {
    usage: '<id> | --check <file>',
    argumentsMax: 1,
    summary: "Export one message's history for an auditor, or check such a proof",
    description: [
      "Prints a JSON document with the inputs, step results, outputs, approvals and spending of a message and of all that its input caused, with the hashes that connect them to a signed checkpoint. It has no other message's data. Name the message by its id or idempotency key.",
      "With the id of an action or gather, it exports the members' signed replies. If a shard has a ledger of its own, `host/FLEET/NAME`, that name exports what it sent.",
      '`--check` needs only that file, and exits with 1 if it was changed.',
    ],
    flags: {
      check: { type: 'string', value: 'FILE', help: 'Check a proof, and print what it proves' },
      details: {
        type: 'boolean',
        needs: ['check'],
        help: 'With --check: print every proved record instead of a summary',
      },
      keys: {
        type: 'string',
        value: 'FILE',
        help: 'With --check: trusted public keys, one per line',
        default: 'those in the proof',
      },
      sender: {
        type: 'string',
        value: 'AGENT',
        needs: ['check', 'keys'],
        help: 'With --check and --keys: list what this agent, shard or member sent; exit with 1 if nothing',
      },
      answer: {
        type: 'string',
        value: 'JSON',
        needs: ['sender'],
        help: 'With --sender: exit with 1 unless the member gave this answer',
      },
      since: {
        type: 'string',
        value: 'TIME',
        excludes: { flags: ['check'] },
        help: 'For a shard: start of the period, as an age such as 2h or an ISO 8601 time',
      },
      until: {
        type: 'string',
        value: 'TIME',
        excludes: { flags: ['check'] },
        help: 'For a shard: end of the period',
      },
      ...ON_CLUSTER_FLEET,
      ...HOME,
    },
    commonFlags: ['check', 'keys', 'details', 'fleet'],
    examples: [
      ['skein proof order-1042 > proof.json', 'Export a proof'],
      ['skein proof --check proof.json --keys host.pub', 'Check it on another machine'],
    ],
    guide: 'guides/audit.md#prove-one-message-to-an-auditor',
    load: async () => (await import('../commands/proof.ts')).proofCommand,
  },
  postmortem: {
    usage: '[run | fleet]',
    argumentsMax: 1,
    summary: 'Write a post-mortem from the ledgers',
    description: [
      'Verifies the ledgers of a run, a fleet or the whole state directory (default), and prints their impact and timeline as Markdown: halts, policy denials, approvals, failures, dead letters, restarts and flag changes. Each statement cites its ledger entry. Exits with 1 if a ledger does not verify.',
    ],
    flags: {
      since: {
        type: 'string',
        value: 'TIME',
        help: 'Start of the period: an age such as 2h, or an ISO 8601 time with a zone',
      },
      until: { type: 'string', value: 'TIME', help: 'End of the period, in the same forms' },
      markdown: {
        type: 'boolean',
        excludes: { flags: ['json'] },
        help: 'Print Markdown, also when the output is piped',
      },
      ...ON_CLUSTER_FLEET,
      ...HOME,
    },
    commonFlags: ['since', 'until', 'markdown'],
    examples: [
      ['skein postmortem support --since 2h', 'Review the last two hours of the fleet `support`'],
      ['skein postmortem 12 --markdown > postmortem.md', 'Save the post-mortem of run 12'],
    ],
    guide: 'reference/audit.md#write-a-post-mortem',
    load: async () => (await import('../commands/postmortem.ts')).postmortemCommand,
  },
  replay: {
    usage: '[run]',
    argumentsMax: 1,
    summary: "Replay a run's recorded inputs and compare the results",
    description: [
      'Feeds the journal of a run (default: the newest) through this version of Skein. Starts no agent and changes nothing. If the results differ, reports the first difference and exits with 1.',
    ],
    flags: {},
    examples: [['skein replay 12', 'Replay run 12']],
    guide: 'reference/audit.md#replay-a-run',
    load: async () => (await import('../commands/replay.ts')).replayCommand,
  },
  fork: {
    usage: '[run]',
    argumentsMax: 1,
    summary: 'Create a run from an earlier state of another run',
    description: [
      'Copies the state of a run (default: the newest) at one ledger entry into a new run with its own branch. Start the new run with `skein resume`. `skein explain --trace` shows entry numbers.',
    ],
    flags: {
      at: {
        type: 'string',
        value: 'N',
        accepts: {
          ...integer(0, 999_999_999_999_999),
          expected: 'the number of a ledger entry',
          example: '40',
        },
        required: { what: 'the number of a ledger entry', example: 'skein fork 12 --at 40' },
        help: 'Ledger entry to fork at (required)',
      },
    },
    examples: [['skein fork 12 --at 40', 'Fork run 12 at entry 40']],
    guide: 'reference/audit.md#fork-a-run',
    load: async () => (await import('../commands/fork.ts')).forkCommand,
  },
  dlq: {
    usage: '[list | groups | show | retry | drop] [letter]',
    argumentsMax: 2,
    summary: 'List, show, retry or drop dead letters',
    description: [
      'A dead letter is a message that a host could not process. Name one by its key, or by a unique suffix of the key. Retries are checked against policy again.',
    ],
    subcommands: [
      ['list', 'List the dead letters (default)'],
      ['groups', 'Count the dead letters by cause'],
      ['show <letter>', 'Show the content and the failed attempts'],
      ['retry <letter>', 'Deliver it again; a message of a fleet continues at its failed step'],
      ['drop <letter>', 'Discard it, and record that in the ledger'],
    ],
    flags: {
      run: {
        type: 'string',
        value: 'N',
        help: 'A run, a fleet or flow, or a host as `host/REALM/NAME`',
        default: 'the newest run and all hosts',
      },
      all: {
        type: 'boolean',
        help: 'With `retry` or `drop`: every dead letter that matches, oldest first',
      },
      cause: { type: 'string', value: 'ID', help: 'Only this cause, as `groups` prints it' },
      ...MESSAGE_FILTER,
      yes: { type: 'boolean', needs: ['all'], help: 'With `--all`: do not ask for confirmation' },
      restart: {
        type: 'boolean',
        excludes: { flags: ['from'] },
        help: 'With `retry`: start again, and repeat all finished steps',
      },
      from: {
        type: 'string',
        value: 'STEP',
        help: 'With `retry`: repeat this step and those after it',
      },
      'dry-run': { type: 'boolean', help: 'With `retry` or `--all`: only say what would happen' },
      ...HOME,
      ...ON_CLUSTER_FLEET,
    },
    commonFlags: ['run', 'all', 'cause', 'error', 'since', 'from', 'restart', 'dry-run', 'yes'],
    examples: [
      ['skein dlq list --run orders', 'List the dead letters of a fleet or flow'],
      ['skein dlq retry 3f9a1c07d2b4', 'Retry one'],
      ['skein dlq retry --all --run orders', 'Retry all of a flow, after a confirmation'],
      [
        'skein dlq retry --all --error timeout --since 2h',
        'Retry those that match, after a confirmation',
      ],
    ],
    guide: 'reference/durable-execution.md#dead-letters',
    load: async () => (await import('../commands/dlq.ts')).dlqCommand,
  },
  prune: {
    usage: '[host]',
    argumentsMax: 1,
    summary: 'Delete the old history of flows and other hosts',
    description: [
      'Deletes journaled inputs, ledger entries and unreferenced blobs of one host, or of all (default), also while they run. Name a flow, or a host as `skein verify --all` does. The ledger records the pruning and still verifies. State, open messages and dead letters are kept. For runs, see `skein runs prune`.',
    ],
    flags: {
      'older-than': {
        type: 'string',
        value: 'AGE',
        required: { what: 'an age', example: 'skein prune --older-than 30d --dry-run' },
        help: 'Delete what is older than this, such as 12h or 30d (required)',
      },
      'dry-run': { type: 'boolean', help: 'Show what would be deleted, and delete nothing' },
      all: { type: 'boolean', help: 'Prune every host; the same as naming none' },
      ...ON_CLUSTER_FLEET,
      ...HOME,
    },
    commonFlags: ['older-than', 'dry-run', 'all'],
    examples: [
      ['skein prune --older-than 30d --dry-run', 'See what would be deleted'],
      ['skein prune shop --older-than 30d', 'Prune the flow `shop`'],
    ],
    guide: 'guides/audit.md#limit-the-size-of-history',
    load: async () => (await import('../commands/prune.ts')).pruneCommand,
  },
  migrate: {
    usage: '<fleet>',
    argumentsMax: 1,
    summary: 'Move an embedded fleet into PostgreSQL',
    description: [
      'Copies a stopped fleet with its open messages, idempotency keys, blobs, ledger and journal, and verifies the copy. Deletes nothing; the embedded copy then refuses to start. Repeat the command after an interruption.',
    ],
    flags: {
      store: ON_CLUSTER_FLEET['store']!,
      undo: {
        type: 'boolean',
        help: 'Let the embedded copy start again; the database is not changed',
      },
      ...HOME,
    },
    examples: [['skein migrate support --store postgres://db/skein', 'Move the fleet `support`']],
    guide: 'reference/cluster-operations.md#move-an-embedded-fleet-in',
    load: async () => (await import('../cluster/migrate.ts')).migrateCommand,
  },
  backup: {
    usage: '<file>',
    argumentsMax: 1,
    summary: "Back up Skein's state and branches to one file",
    description: [
      'Saves the runs, flows, ledgers, memory, policies and halts of the state directory, and the `skein/*` branches of its repository. They may be active meanwhile. The file is not encrypted, and may be a new object at s3://BUCKET/KEY. Exits with 1 if something could not be included.',
    ],
    flags: {
      incremental: {
        type: 'boolean',
        help: 'Write a complete backup that starts a chain of incremental backups',
      },
      since: {
        type: 'string',
        value: 'FILE',
        help: 'Write only what has changed since this backup of a chain, which must be in the same directory',
      },
      keys: {
        type: 'boolean',
        help: 'Include the private keys, encrypted with the passphrase in SKEIN_BACKUP_KEY',
      },
      local: ON_CLUSTER_FLEET['local']!,
      ...HOME,
    },
    examples: [
      ['skein backup ../project.backup', 'Write a backup'],
      ['skein backup ../mon.backup --incremental', 'Start a chain'],
      ['skein backup ../tue.backup --since ../mon.backup', 'Add the changes since then'],
    ],
    guide: 'guides/audit.md#back-up-and-restore',
    load: async () => (await import('../commands/backup.ts')).backupCommand,
  },
  restore: {
    usage: '<file>',
    argumentsMax: 1,
    summary: 'Restore a backup',
    description: [
      'Verifies a backup and restores it into the state directory, which may be new. A backup with runs needs a clone of their repository. Restores all of it or nothing. The file may be s3://BUCKET/KEY. An incremental backup needs the earlier ones of its chain beside it. Users who were erased from the state that it replaces are erased again.',
    ],
    flags: {
      replace: {
        type: 'boolean',
        help: 'Replace existing state, which is kept in `.skein.before-TIME`',
      },
      check: {
        type: 'boolean',
        excludes: { flags: ['replace'] },
        help: 'Only verify the backup and every earlier one of its chain, and restore nothing',
      },
      keys: {
        type: 'boolean',
        help: 'Restore the private keys too, with the passphrase in SKEIN_BACKUP_KEY. The original must then never run again',
      },
      local: ON_CLUSTER_FLEET['local']!,
      ...HOME,
    },
    examples: [
      ['skein restore ../project.backup', 'Restore into a new clone'],
      ['skein restore ../tue.backup --check', 'Check a whole chain'],
    ],
    guide: 'guides/audit.md#back-up-and-restore',
    load: async () => (await import('../commands/restore.ts')).restoreCommand,
  },
};
