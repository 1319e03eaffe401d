/**
 * Verifies the statements that members have signed with their own keys, and that a sector's report
 * encloses. Does no I/O.
 */
import { SignatureError, verifyStatement } from '../keys/verify.ts';
import type { SectorReport } from '../mesh/sector-report.ts';
import { operationCaller } from '../names.ts';
import type { MessageProof } from './proof.ts';

/** A member's verified signature of an answer or a commit. */
export interface MemberSignature {
  readonly key: string;
  /**
   * When the key was revoked, according to the proof's `revocations`. Nobody has signed those, so
   * this is not proven.
   */
  readonly claimedRevokedAt?: number;
  /** For an answer: the call, and the signed hash of `salt` and the answer's JSON text. */
  readonly answer?: { readonly call: number; readonly salt: string; readonly sha256: string };
}

/** A member has signed two different answers to one call of the gather `id`. */
export interface Contradiction {
  readonly agent: string;
  readonly id: string;
  readonly key: string;
}

/**
 * Returns the signatures in a report, by member.
 *
 * @throws SignatureError if one is invalid or about another operation.
 */
export function memberSignatures(
  report: SectorReport,
  revocations: MessageProof['revocations'],
): Map<string, MemberSignature[]> {
  const byMember = new Map<string, MemberSignature[]>();
  const add = (member: string, signature: MemberSignature): void =>
    void byMember.set(member, [...(byMember.get(member) ?? []), signature]);
  for (const signed of report.statements ?? []) {
    const statement = verifyStatement(signed, report.kind === 'answer' ? 'answers' : 'commits');
    const { fleet, id, contract, salt } = statement;
    // An external agent signs the id of its message.
    const isSameOperation = id === report.id || id === operationCaller(report.id)?.message;
    if (fleet !== report.fleet || contract !== report.type || !isSameOperation) {
      throw new SignatureError('it is about another operation');
    }
    const revokedAt = revocations?.find(({ key }) => key === signed.key)?.at;
    if (revokedAt !== undefined && Number.isNaN(new Date(revokedAt).getTime())) {
      throw new SignatureError('its revocation has no time');
    }
    const signer = {
      key: signed.key,
      ...(revokedAt !== undefined && { claimedRevokedAt: revokedAt }),
    };
    if (statement.type === 'commits') {
      for (const [member] of statement.commits) add(member, signer);
    } else {
      for (const [call, member, sha256] of statement.answers) {
        add(member, { ...signer, answer: { call, salt, sha256 } });
      }
    }
  }
  return byMember;
}

/** Returns the contradictions that a report claims and its signatures confirm. */
export function findContradictions(
  { id, contradicted = [] }: SectorReport,
  signatures: ReadonlyMap<string, readonly MemberSignature[]>,
): Contradiction[] {
  return contradicted.flatMap((agent) => {
    const calls = Map.groupBy(
      signatures.get(agent) ?? [],
      ({ answer }) => `${answer?.salt} ${answer?.call}`,
    );
    const pair = [...calls.values()].find(
      (same) => new Set(same.map(({ answer }) => answer?.sha256)).size > 1,
    );
    return pair === undefined ? [] : [{ agent, id, key: pair[0]!.key }];
  });
}
