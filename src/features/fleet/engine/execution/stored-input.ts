/** Reads a message's stored data for its handler, under the contract that the code has now. */
import { canonicalJson, copyJson, type Json } from '../../../../core/kernel/index.ts';
import { referencedBlob } from '../../../../core/protocol/index.ts';
import type { Blobs } from '../../../../runtime/embedded/index.ts';
import { type FlowAgent, type FlowMessage, isSystemAgent } from '../core/index.ts';
import { asFinal } from '../failures.ts';
import { loadPayload } from '../storage/payloads.ts';

/** @throws InvalidDataError, which is final, if the contract rejects the data. */
export async function readStoredInput(
  { name, inputs }: FlowAgent,
  { type, data: stored }: FlowMessage,
  blobs: Pick<Blobs, 'get'>,
): Promise<Json> {
  // A large message is stored as a blob plus a few inline fields. The store returns those fields
  // sorted, so sort them in the first run too. Every run then sees the same field order.
  const isInline = referencedBlob(stored) === null;
  const data = isInline
    ? copyJson(stored, type)
    : await loadPayload(blobs, JSON.parse(canonicalJson(stored)) as Json, type);
  if (isInline && isSystemAgent(name)) return data;

  // What the contract accepts unchanged has been transformed already.
  const contract = inputs.find((taken) => taken.type === type);
  if (contract === undefined || contract.check(data)) return data;
  try {
    return contract.parse(data, type) as Json;
  } catch (error) {
    throw asFinal(error as Error);
  }
}
