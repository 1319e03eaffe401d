/** A transfer names its large values as blobs. A partition in another region has other blobs, so it is sent them first. */
import { canonicalJson, type Json } from '../../../core/kernel/index.ts';
import { blobOf } from '../../../core/protocol/index.ts';
import type { Blobs } from '../../../runtime/embedded/index.ts';
import { messageFrom, type TransferBatch } from '../../flow/core/index.ts';
import type { PartitionRequest } from './requests.ts';

type Transfer = TransferBatch['transfers'][number];

export async function sendBlobs(
  blobs: Blobs,
  { transfers }: TransferBatch,
  send: (request: PartitionRequest) => Promise<unknown>,
): Promise<void> {
  const named = new Map(transfers.flatMap((one) => blobOf(valueOf(one)) ?? []).map((blob) => [blob.sha256, blob]));
  // As a value and not as text, which would be escaped and could exceed the size of a request.
  for (const blob of named.values()) await send({ op: 'blob', value: JSON.parse((await blobs.get(blob)).toString()) as Json });
}

/** The blob of a payload is canonical JSON, so the copy has the same hash. */
export async function receiveBlob(blobs: Blobs, value: Json): Promise<void> {
  await blobs.put(canonicalJson(value));
}

function valueOf(transfer: Transfer): Json | undefined {
  if ('message' in transfer) return messageFrom(transfer.message).data;
  if ('ending' in transfer) return transfer.ending.value;
  return 'data' in transfer ? transfer.data : undefined;
}
