/**
 * `skein proof`: exports the history of one message as a proof that an auditor can verify, or
 * checks such a proof with `--check`.
 */
import { plural } from '../../../core/kernel/plural.ts';
import { parseExactJson } from '../../../core/kernel/exact-json.ts';
import { copyJson, type Json, errorMessage, SkeinError } from '../../../core/kernel/index.ts';
import { checkMessageProof } from '../../../features/fleet/inspect/proof-check.ts';
import {
  matchesAnswer,
  type SentMessage,
  withSignaturesOf,
} from '../../../features/fleet/inspect/proof-senders.ts';
import { proveHistory } from '../../../operations/history.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { iso } from '../../shared/iso-time.ts';
import type { ExitCode, Reply, Surface } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import { operate } from '../deployment.ts';
import { readPeriod } from '../period.ts';
import { summarizeFacts } from './proof-summary.ts';
import { readFileOrObject } from './verify-output.ts';

const ACTION_LABELS = {
  message: 'sent',
  reply: 'replied to',
  answer: 'answered',
  outcome: 'reported on',
} as const;

export async function proofCommand(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  const id = flags.words[0];
  const file = flags.text('check');
  if ((id === undefined) === (file === null)) {
    throw new ProblemError({
      kind: 'usage',
      what: 'skein proof takes either the id of a message or --check FILE',
      next: 'skein help proof',
    });
  }
  const sender = flags.text('sender');
  const answer = readExpectedAnswer(flags);
  const period = unwrap(readPeriod(flags, surface.now(), 'skein help proof'));
  if (id === undefined) {
    return checkProof(
      (await readFileOrObject(surface, file))!,
      await readFileOrObject(surface, flags.text('keys')),
      sender,
      answer,
      flags.on('details'),
    );
  }
  const proof = await operate(
    flags,
    surface,
    { reach: 'fleet', subject: id, requiresCluster: false, withoutRuns: true },
    (deployment) => proveHistory(deployment, flags.text('fleet'), id, period),
  ).catch((error: unknown) => {
    throw error instanceof SkeinError
      ? new ProblemError({ kind: 'missing', what: error.message, next: 'skein help proof' })
      : error;
  });
  surface.stdout.write(`${JSON.stringify(proof, null, 2)}\n`);
  for (const detail of proof.missing) surface.stderr.write(`not proved: ${clean(detail)}\n`);
  return proof.missing.length === 0 ? 0 : 1;
}

interface ExpectedAnswer {
  readonly text: string;
  readonly value: Json;
}

function readExpectedAnswer(flags: Parsed): ExpectedAnswer | undefined {
  const text = flags.text('answer');
  if (text === null) return undefined;
  try {
    return { text, value: copyJson(parseExactJson(text), 'the value') };
  } catch (error) {
    throw new ProblemError({
      kind: 'usage',
      what: `--answer is not JSON: ${errorMessage(error)}`,
      next: `write a string as '"yes"'`,
    });
  }
}

/**
 * Verifies a proof, against the trusted public `keys` if they are given. `verdict.sound` means that
 * the proof is valid, and `verdict.sent` lists the agents' messages that it proves.
 *
 * With `sender`, the check passes only if one of those messages is from that agent. With `answer`
 * too, that message must match the answer. `hasDetails` prints every proved record instead of a
 * summary.
 */
function checkProof(
  proof: string,
  keys: string | null,
  sender: string | null,
  answer: ExpectedAnswer | undefined,
  hasDetails: boolean,
): Reply {
  const verdict = checkMessageProof(proof, keys);
  const fromSender = verdict.sound
    ? verdict.sent.filter(({ agent }) => sender === null || agent === sender)
    : [];
  const sent =
    answer === undefined
      ? fromSender
      : fromSender
          .filter((one) => matchesAnswer(one, answer.value))
          .map((one) => withSignaturesOf(one, answer.value, answer.text));
  const lacksSender = sender !== null && sent.length === 0;
  const text: Reply['text'] = (style) => {
    if (!verdict.sound) {
      return [style.paint('alarm', `the proof does not hold: ${clean(verdict.finding)}`)];
    }
    const ignored =
      verdict.untrustedReports === 0
        ? []
        : [`ignored ${plural(verdict.untrustedReports, 'sector report')} that no known key signed`];
    const lacking =
      answer === undefined ? `nothing that ${sender} sent` : `no such answer of ${sender}`;
    const contradictions = (verdict.contradictions ?? [])
      .filter(({ agent }) => sender === null || agent === sender)
      .map(({ agent, id, key }) =>
        style.paint(
          'alarm',
          clean(`${agent} signed two different answers to one call of ${id}, with ${key}`),
        ),
      );
    if (lacksSender) {
      return [
        style.paint('alarm', `the proof holds, but shows ${clean(lacking)}`),
        ...contradictions,
        ...ignored,
      ];
    }
    // A proof of a shard or of mesh members has only what they sent.
    const summary = sender === null && !hasDetails ? summarizeFacts(verdict.facts) : [];
    return [
      ...summary,
      ...(sender === null && hasDetails ? verdict.facts : []).map(
        ({ time, kind, key, value }) =>
          `${iso(time)}  ${clean(`${kind}  ${key === null ? '' : `${key}  `}${JSON.stringify(value)}`)}`,
      ),
      ...(summary.length === 0
        ? sent
        : sent.filter(({ kind }) => kind === 'answer' || kind === 'outcome')
      ).flatMap(({ time, agent, kind, id, type, data, signedBy, memberSignatures }) => [
        `${iso(time)}  ${clean(`${agent} ${ACTION_LABELS[kind]}${type === null ? '' : ` ${type}`} ${id}  ${JSON.stringify(data)}`)}`,
        ...describeSignatures(memberSignatures),
        style.paint('dim', `  its host signed with ${clean(signedBy)}`),
      ]),
      ...contradictions,
      ...ignored,
      ...(summary.length === 0
        ? []
        : [
            style.paint(
              'dim',
              `--details prints all ${plural(verdict.facts.length, 'proved record')}`,
            ),
          ]),
      style.paint('strong', 'the proof holds'),
      ...verdict.signedBy.map((key) => `signed by ${clean(key)}`),
      ...(keys === null
        ? [
            "these keys come from the proof itself: pass --keys with the fleet's public keys to know who signed it",
          ]
        : []),
    ];
  };
  return {
    document: {
      schema: 'skein.proof-check.v1',
      ...verdict,
      ...(verdict.sound && { sent }),
      keysTrusted: keys !== null,
    },
    text,
    exit: verdict.sound && !lacksSender ? 0 : 1,
  };
}

function describeSignatures(signatures: SentMessage['memberSignatures']): string[] {
  if (signatures?.length === 0) {
    return [
      '  its own signature is for another text: give --answer exactly as the member wrote it',
    ];
  }
  const lines = (signatures ?? []).flatMap(({ key, claimedRevokedAt }) => [
    `  it signed with its own key ${key}`,
    ...(claimedRevokedAt === undefined
      ? []
      : [
          `  not proven: an unsigned note says that this key was revoked at ${iso(claimedRevokedAt)}`,
        ]),
  ]);
  return [...new Set(lines)];
}
