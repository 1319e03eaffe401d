/**
 * Copies large values between regions. A transfer (a message or result that one partition forwards
 * to another) refers to large values as blobs. A partition in another region has a different blob
 * store, so those blobs are sent ahead of the transfer.
 */
import { canonicalJson, type Json } from '../../../core/kernel/index.ts';
import { referencedBlob } from '../../../core/protocol/index.ts';
import type { Blobs } from '../../../runtime/embedded/index.ts';
import { decodeMessageRecord, type TransferBatch } from '../engine/core/index.ts';
import type { PartitionRequest } from './requests.ts';

type Transfer = TransferBatch['transfers'][number];

export async function sendBlobs(
  blobs: Blobs,
  { transfers }: TransferBatch,
  send: (request: PartitionRequest) => Promise<unknown>,
): Promise<void> {
  const named = new Map(
    transfers
      .flatMap((one) => referencedBlob(transferPayload(one)) ?? [])
      .map((blob) => [blob.sha256, blob]),
  );
  // Send the parsed value and not its text, which would be escaped and could exceed the size limit
  // of a request.
  for (const blob of named.values()) {
    await send({ op: 'blob', value: JSON.parse((await blobs.get(blob)).toString()) as Json });
  }
}

/** Stores a received blob. A payload's blob is canonical JSON, so the copy has the same hash. */
export async function receiveBlob(blobs: Blobs, value: Json): Promise<void> {
  await blobs.put(canonicalJson(value));
}

function transferPayload(transfer: Transfer): Json | undefined {
  if ('message' in transfer) return decodeMessageRecord(transfer.message).data;
  if ('ending' in transfer) return transfer.ending.value;
  return 'data' in transfer ? transfer.data : undefined;
}
