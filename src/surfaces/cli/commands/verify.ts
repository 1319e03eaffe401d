/**
 * `skein verify`: recomputes the hashes and signatures of one ledger, or of all in a state
 * directory or cluster, and reports any tampering. It can also print a checkpoint or an inclusion
 * proof.
 *
 * In a report, `sound` means that verification passed. `signed` is the number of entries that a
 * checkpoint covers, and `witnessed` says how many a witness has countersigned.
 */
import { plural } from '../../../core/kernel/plural.ts';
import type { LedgerReport } from '../../../features/runs/index.ts';
import type { Verification } from '../../../operations/index.ts';
import type { ClusterLedgers, FleetLedgers } from '../../../operations/ledger/index.ts';
import { isUndamaged } from '../../../operations/ledger/saved-checkpoints.ts';
import { ledgerTarget } from '../../../operations/targets.ts';
import { displayName } from '../../../platform/host-address.ts';
import { verificationDocument } from '../../shared/documents.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { ExitCode, Surface, Reply } from '../../shared/surface.ts';
import { clean, type Style } from '../../shared/terminal.ts';
import { operate } from '../deployment.ts';
import { verifyOnceSigned } from './first-signature.ts';
import { printCheckpoint, printProof, readFileOrObject, isLedgerSound } from './verify-output.ts';

export function verifyCommand(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  const ledger = flags.words[0] ?? null;
  const all = flags.on('all');
  const entry = flags.text('proof');
  // Opens the selected deployment, which is either a state directory or a cluster.
  return operate(flags, surface, ledgerTarget(ledger), async (deployment) => {
    if (entry !== null && !(all && deployment.kind === 'directory')) {
      return printProof(
        ledger,
        entry,
        (index) => deployment.prove(all ? null : ledger, index),
        surface,
      );
    }
    // `--against` and `--since` name checkpoints that were saved earlier, and `--keys` the public
    // keys to trust.
    const against = await readFileOrObject(surface, flags.text('since') ?? flags.text('against'));
    const keys = await readFileOrObject(surface, flags.text('keys'));
    const verify = (): Promise<Verification> =>
      deployment.verify({ ledger, all, against, keys, isContinued: flags.text('since') !== null });
    if (flags.on('checkpoint')) {
      return printCheckpoint(
        await verifyOnceSigned(deployment, verify, surface),
        (text) => deployment.keepCheckpoints(text),
        flags,
        surface,
      );
    }
    const verified = await verify();
    const isIncomplete = verified.report.sound && verified.report.keyMissing === true;
    const details = (style: Style): readonly string[] => {
      if (verified.of === 'cluster') return clusterText(verified.fleet, verified.report, style);
      if (verified.of === 'directory') return directoryText(verified.report, style);
      const { of, name, report } = verified;
      return ledgerText(
        of === 'run' ? `run ${name}` : name === 'policy' ? 'policy ledger' : displayName(name),
        report,
        style,
      );
    };
    const failure = verified.of === 'cluster' && isOnlyIncomplete(verified.report) ? 4 : 1;
    return {
      document: verificationDocument(verified),
      text: (style) => [
        ...(isIncomplete ? [style.paint('alarm', KEY_MISSING)] : []),
        ...details(style),
      ],
      exit: verified.report.sound ? 0 : failure,
    };
  });
}

/** Whether a verification did not pass only because rows of the memory could not be checked. */
function isOnlyIncomplete({ findings, unreached, ledgers }: ClusterLedgers): boolean {
  return findings.length + unreached.length === 0 && ledgers.every(({ sound }) => sound);
}

const KEY_MISSING = 'encrypted data was not checked, because its key is not set';
const SINCE = ' since the checkpoint';

type Scope = { readonly skipped?: number | undefined };

function isPartial(ledgers: readonly Scope[]): boolean {
  return ledgers.some(({ skipped }) => skipped !== undefined);
}

function skippedText(
  { entries, skipped }: Scope & { readonly entries: number },
  indent: string,
): string[] {
  if (skipped === undefined) return [];
  return [
    `${indent}extends the checkpoint; read entries ${skipped} to ${entries - 1}, and not the ${skipped} before them`,
  ];
}

function partialText(ledgers: readonly Scope[]): string[] {
  return isPartial(ledgers)
    ? [
        'not a full verification: the entries, keys, journal, records and blobs from before the checkpoint were not read again',
      ]
    : [];
}

function ledgerText(name: string, report: LedgerReport, style: Style): string[] {
  const {
    sound,
    entries,
    erased,
    erasures,
    pruned = 0,
    root,
    signed,
    witnessed,
    keys,
    findings,
    journal,
    skipped,
  } = report;
  // The headline if the ledger itself is intact, but verification failed on the data that it
  // covers.
  const mismatch = findings.some(({ problem }) => problem === 'record')
    ? `the stored records do not match ${report.memory === undefined ? 'the ledger' : 'their signed logs'}`
    : 'stored files were changed or are missing';
  const damage = findings.every(({ problem }) => problem === 'pruned')
    ? 'the checkpoint cannot be compared'
    : 'the ledger was changed';
  return [
    sound
      ? `${style.paint('strong', name)}  ${plural(entries, 'ledger entry', 'ledger entries')}, none changed, dropped or reordered${skipped === undefined ? '' : SINCE}`
      : style.paint('alarm', `${name}: ${isLedgerSound(report) ? mismatch : damage}`),
    ...findings.map(
      ({ problem, detail }) => `  ${style.paint('alarm', problem)}  ${clean(detail)}`,
    ),
    `root  ${style.paint('dim', root)}`,
    signed === 0 ? 'no entries are signed yet' : `signed up to entry ${signed - 1}`,
    ...(witnessed === null
      ? []
      : [
          `countersigned up to entry ${witnessed.size - 1} by ${clean(witnessed.by)} at ${formatTime(witnessed.at)}`,
        ]),
    ...keys.map(
      ({ member, id, from, until, revokedFrom }) =>
        `key ${id.slice(0, 8)} of ${clean(member)}  from ${formatTime(from)}${until === null ? '' : ` until ${formatTime(until)}`}` +
        (revokedFrom === null
          ? ''
          : style.paint('alarm', `, revoked as of ${formatTime(revokedFrom)}`)),
    ),
    ...(erased > 0
      ? [
          `${plural(erased, 'body', 'bodies')} erased; their hashes are kept`,
          ...erasures.map((one) => `  ${one}`),
        ]
      : []),
    ...(pruned > 0 ? [`${plural(pruned, 'entry', 'entries')} pruned, as the ledger records`] : []),
    ...skippedText(report, ''),
    ...(sound ? journalText(journal, '') : []),
    ...partialText([report]),
    ...(report.memory === undefined ? [] : [memoryText(report.memory)]),
    style.paint(
      'dim',
      'Verification detects changes made after an entry was written; it does not prove that the entry was true.',
    ),
  ];
}

function directoryText(
  { sound, root, ledgers, findings, memories }: FleetLedgers,
  style: Style,
): string[] {
  return [
    sound && ledgers.length === 0
      ? 'there are no ledgers yet: skein run creates the first'
      : sound
        ? `${style.paint('strong', plural(ledgers.length, 'ledger'))}, none changed, truncated or missing${isPartial(ledgers) ? SINCE : ''}`
        : style.paint(
            'alarm',
            findings.length === 0 && ledgers.every(isUndamaged)
              ? 'verification is incomplete'
              : 'verification failed: at least one ledger was changed or is missing',
          ),
    ...ledgers.flatMap(({ name, entries, witnessed, finding, journal, skipped }) => {
      const countersigned =
        witnessed === 0 ? 'not countersigned' : `countersigned up to entry ${witnessed - 1}`;
      return [
        `  ${clean(displayName(name))}  ${plural(entries, 'entry', 'entries')}, ${finding === null ? countersigned : style.paint('alarm', clean(finding))}`,
        ...skippedText({ entries, skipped }, '    '),
        ...(finding === null ? journalText(journal, '    ') : []),
      ];
    }),
    ...memoriesText(memories),
    ...partialText(ledgers),
    ...findings.map((finding) => `  ${style.paint('alarm', clean(finding))}`),
    ...(root === null ? [] : [`combined root  ${style.paint('dim', root)}`]),
  ];
}

/**
 * Renders the report for a cluster. `witnesses` says whether each witness could be compared with
 * the ledgers. `unreached` lists the regions whose database could not be reached.
 */
function clusterText(
  fleet: string,
  {
    sound,
    ledgers,
    findings,
    blobs,
    uncheckedBlobs,
    uncheckedBodies,
    witnesses,
    unreached,
    memories,
  }: ClusterLedgers,
  style: Style,
): readonly string[] {
  const compared = witnesses
    .filter(({ problem }) => problem === null)
    .map(({ name }) => clean(name));
  // Used only if verification did not pass. If nothing was found wrong, some part could not be
  // checked.
  const verdict =
    findings.length === 0 && ledgers.every(isUndamaged)
      ? 'is incomplete'
      : `failed: a ${memories?.some((one) => one.findings.length > 0) === true ? 'memory' : 'ledger or blob'} was changed or is missing`;
  return [
    sound
      ? `${style.paint('strong', `fleet ${fleet}`)}  ${plural(ledgers.length, 'ledger')} and ${plural(blobs, 'blob')}, none changed, truncated or missing${isPartial(ledgers) ? SINCE : ''}`
      : style.paint('alarm', `verification of the fleet ${fleet} ${verdict}`),
    ...ledgers.flatMap(
      ({ name, entries, signed, witnessed, pruned, finding, journal, skipped }) => {
        const state = `${signed} signed, ${witnessed} countersigned${pruned > 0 ? `, ${pruned} pruned` : ''}`;
        return [
          `  ${clean(displayName(name))}  ${plural(entries, 'entry', 'entries')}, ${finding === null ? state : style.paint('alarm', clean(finding))}`,
          ...skippedText({ entries, skipped }, '    '),
          ...(finding === null ? journalText(journal, '    ') : []),
        ];
      },
    ),
    ...memoriesText(memories),
    ...partialText(ledgers),
    ...[...findings, ...unreached.map(({ problem }) => problem)].map(
      (finding) => `  ${style.paint('alarm', clean(finding))}`,
    ),
    ...(ledgers.some((one) => one.sound && one.journal === undefined)
      ? ["not checked without the fleet's key: the journal and the records"]
      : []),
    ...(uncheckedBlobs > 0
      ? [`not checked without the fleet's key: ${plural(uncheckedBlobs, 'encrypted blob')}`]
      : []),
    ...(uncheckedBodies > 0
      ? [
          `not checked without the fleet's key: the bodies of ${plural(uncheckedBodies, 'entry', 'entries')}`,
        ]
      : []),
    ...witnesses.flatMap(({ name, problem }) =>
      problem === null ? [] : [`not compared with ${clean(name)}: ${clean(problem)}`],
    ),
    compared.length > 0
      ? `compared with the witnesses of ${compared.join(', ')}`
      : 'no witness was reached: without --against, a ledger that was rewritten in the database is not detected',
  ];
}

/**
 * Describes how the journal and the stored records compare with the ledger. `journal` is undefined
 * if they were not checked.
 */
function journalText(journal: LedgerReport['journal'], indent: string): string[] {
  if (journal === undefined) return [];
  const { commits, records, erasedParts, uncoveredRecords, prunedBefore } = journal;
  return [
    `${plural(commits, 'journaled commit')} and ${plural(records, 'record')} match the ledger`,
    ...(erasedParts > 0
      ? [
          `${plural(erasedParts, 'input or write', 'inputs and writes')} erased with their users, as the ledger records`,
        ]
      : []),
    ...(prunedBefore > 0 ? [`history before ${formatTime(prunedBefore)} was pruned`] : []),
    ...(uncoveredRecords > 0
      ? [
          `not covered: ${plural(uncoveredRecords, 'record')} from pruned history or a journal without digests`,
        ]
      : []),
  ].map((line) => indent + line);
}

function memoriesText(memories: FleetLedgers['memories'] = []): string[] {
  return memories.flatMap((one) =>
    one.findings.length > 0 ? [] : [`  ${clean(displayName(one.name))}  ${memoryText(one)}`],
  );
}

function memoryText({ memories, unchecked }: NonNullable<LedgerReport['memory']>): string {
  const matching = `${plural(memories, 'memory matches', 'memories match')} the signed logs`;
  return unchecked === null
    ? matching
    : `${memories === 0 ? '' : `${matching}; `}${clean(unchecked)}`;
}

function formatTime(ms: number): string {
  return ms === 0 ? 'the beginning' : new Date(ms).toISOString().slice(0, 16).replace('T', ' ');
}
