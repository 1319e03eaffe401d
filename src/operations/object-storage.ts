/** Reads and writes `s3://BUCKET/KEY` in any S3-compatible storage. The AWS SDK finds the endpoint, region and credentials. */
import { createReadStream, createWriteStream, mkdirSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { tmpdir } from 'node:os';
import type * as S3 from '@aws-sdk/client-s3';
import type * as Storage from '@aws-sdk/lib-storage';
import { errorMessage } from '../core/kernel/index.ts';
import { failure } from '../platform/problem.ts';
import { temporaryName } from '../runtime/embedded/process-identity.ts';

const PART_BYTES = 16 * 2 ** 20;

interface Connection {
  readonly sdk: typeof S3 & Pick<typeof Storage, 'Upload'>;
  readonly client: S3.S3Client;
  readonly object: { readonly Bucket: string; readonly Key: string };
}

export function isObjectUrl(name: string): boolean {
  return name.startsWith('s3://');
}

/** Uploads an object. Fails if it already exists. */
export function putObject(url: string, body: string | Readable): Promise<unknown> {
  return withClient(url, 'written', ({ sdk, client, object }) =>
    new sdk.Upload({ client, partSize: PART_BYTES, params: { ...object, Body: body, IfNoneMatch: '*' } }).done(),
  );
}

export function getObject<T>(url: string, read: (body: Readable) => Promise<T>): Promise<T> {
  return withClient(url, 'read', async ({ sdk, client, object }) =>
    read((await client.send(new sdk.GetObjectCommand(object))).Body as Readable),
  );
}

/** Calls `write` to create a temporary file, and uploads that as the object. */
export async function uploadViaFile<T>(url: string, write: (file: string) => Promise<T>): Promise<T> {
  await withClient(url, 'written', async () => {}); // a wrong URL or a missing package fails before the work
  return withTemporaryFile(async (file) => {
    const result = await write(file);
    await putObject(url, createReadStream(file));
    return result;
  });
}

/** Downloads the object to a temporary file, and calls `read` with it. */
export function downloadViaFile<T>(url: string, read: (file: string) => Promise<T>): Promise<T> {
  return withTemporaryFile(async (file) => {
    await getObject(url, (body) => pipeline(body, createWriteStream(file)));
    return read(file);
  });
}

async function withTemporaryFile<T>(use: (file: string) => Promise<T>): Promise<T> {
  const directory = join(tmpdir(), temporaryName());
  mkdirSync(directory, { mode: 0o700 });
  try {
    return await use(join(directory, 'object'));
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/** Calls `use` with a client for the object at `url`, and turns any failure into a `ProblemError`. */
async function withClient<T>(
  url: string,
  errorVerb: 'read' | 'written',
  use: (connection: Connection) => Promise<T>,
): Promise<T> {
  const [, Bucket, Key] = /^s3:\/\/([^/]+)\/(.*[^/])$/s.exec(url) ?? [];
  if (Bucket === undefined || Key === undefined) throw failure('usage', `${url} does not name an object`, 'use s3://BUCKET/KEY');
  const [base, { Upload }] = await Promise.all([import('@aws-sdk/client-s3'), import('@aws-sdk/lib-storage')]).catch(() => {
    throw failure('missing', 'S3 needs two optional packages', 'npm install @aws-sdk/client-s3 @aws-sdk/lib-storage');
  });
  const { AWS_ENDPOINT_URL, AWS_ENDPOINT_URL_S3, AWS_REGION } = process.env;
  // Servers other than AWS usually have no host name per bucket, and often no regions.
  const customEndpoint =
    (AWS_ENDPOINT_URL_S3 ?? AWS_ENDPOINT_URL) ? { forcePathStyle: true, region: AWS_REGION ?? 'us-east-1' } : {};
  const client = new base.S3Client({ ...customEndpoint, requestHandler: { connectionTimeout: 10_000, socketTimeout: 120_000 } });
  try {
    return await use({ sdk: { ...base, Upload }, client, object: { Bucket, Key } });
  } catch (error) {
    if ((error as Error).name === 'PreconditionFailed') throw failure('refused', `${url} already exists`, 'choose another key');
    throw failure(
      'missing',
      `${url} cannot be ${errorVerb}: ${errorMessage(error)}`,
      'check the URL and the AWS_ environment variables',
    );
  } finally {
    client.destroy();
  }
}
