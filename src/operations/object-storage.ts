/**
 * Reads and writes `s3://BUCKET/KEY` in any S3-compatible storage. The AWS SDK finds the endpoint,
 * region and credentials.
 */
import { once } from 'node:events';
import { PassThrough, type Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import type * as S3 from '@aws-sdk/client-s3';
import type * as Storage from '@aws-sdk/lib-storage';
import { errorMessage } from '../core/kernel/index.ts';
import { ProblemError } from '../platform/problem.ts';
import type { ArchiveSink, ArchiveStorage } from './backup/index.ts';

const MIB = 2 ** 20;
/** S3 takes at most 10,000 parts of at most 5 GiB. */
const PARTS_MAX = 10_000;
const PART_BYTES_MIN = 16 * MIB;
const PART_BYTES_MAX = 4096 * MIB;
/**
 * How much larger than the state directory an archive may get, through growth during the backup,
 * headers and git history.
 */
const HEADROOM = 4;
const UPLOAD_MEMORY_BYTES = 64 * MIB;
const READ_AHEAD_MIN = MIB / 16;
const READ_AHEAD_MAX = 8 * MIB;

interface Connection {
  readonly sdk: typeof S3 & Pick<typeof Storage, 'Upload'>;
  readonly client: S3.S3Client;
}

export function isObjectUrl(name: string): boolean {
  return name.startsWith('s3://');
}

/** Uploads an object. Fails if it already exists. */
export function putObject(url: string, body: string | Readable): Promise<unknown> {
  return withClient((connection) => upload(connection, url, body, PART_BYTES_MIN));
}

export function getObject<T>(url: string, read: (body: Readable) => Promise<T>): Promise<T> {
  return withClient(({ sdk, client }) =>
    request(url, 'read', async (object) =>
      read((await client.send(new sdk.GetObjectCommand(object))).Body as Readable),
    ),
  );
}

/**
 * The size of an upload's parts, which has to be chosen before the size of the archive is known.
 */
export function partBytes(stateBytes: number): number {
  return Math.min(
    PART_BYTES_MAX,
    Math.max(PART_BYTES_MIN, Math.ceil((stateBytes * HEADROOM) / PARTS_MAX / MIB) * MIB),
  );
}

/** Calls `use` with a storage that streams archives to and from objects, without a local copy. */
export function withObjectStorage<T>(use: (storage: ArchiveStorage) => Promise<T>): Promise<T> {
  return withClient((connection) => {
    const { sdk, client } = connection;
    // The range that was fetched last. All objects share it, so that a long chain of backups needs
    // no more memory than one.
    let cached: { readonly url: string; readonly start: number; readonly bytes: Buffer } | null =
      null;
    const readRange = async (
      url: string,
      size: number,
      start: number,
      length: number,
    ): Promise<Buffer> => {
      const end = Math.min(size, start + length);
      if (end <= start) return Buffer.alloc(0);
      const last =
        cached?.url === url && start >= cached.start && start <= cached.start + cached.bytes.length
          ? cached
          : null;
      if (last !== null && end <= last.start + last.bytes.length) {
        return last.bytes.subarray(start - last.start, end - last.start);
      }
      // The longer the reading is sequential, the further it reads ahead.
      const ahead = Math.min(
        READ_AHEAD_MAX,
        Math.max(READ_AHEAD_MIN, 2 * (last?.bytes.length ?? 0)),
      );
      const Range = `bytes=${start}-${Math.min(size, Math.max(end, start + ahead)) - 1}`;
      const bytes = await request(url, 'read', async (object) =>
        buffer(
          (await client.send(new sdk.GetObjectCommand({ ...object, Range }))).Body as Readable,
        ),
      );
      cached = { url, start, bytes };
      return bytes.subarray(0, end - start);
    };
    return use({
      create: async (url, stateBytes) => streamTo(connection, url, partBytes(stateBytes())),
      open: (url) =>
        request(url, 'read', async (object) => {
          const head = await headObject(connection, object);
          if (head === null) return null;
          const size = head.ContentLength ?? 0;
          return {
            size,
            read: (start: number, length: number) => readRange(url, size, start, length),
            close: async () => {},
          };
        }),
    });
  });
}

function streamTo(connection: Connection, url: string, partSize: number): ArchiveSink {
  parseObjectUrl(url); // a wrong URL fails before the work
  const body = new PassThrough({ highWaterMark: MIB });
  const uploaded = upload(connection, url, body, partSize);
  const ended = uploaded
    .catch(() => {})
    .finally(() => body.destroy(new Error('the upload has ended')));
  body.on('error', () => {}); // `uploaded` reports the cause
  return {
    async write(bytes) {
      if (body.destroyed) await uploaded;
      else if (!body.write(bytes)) await once(body, 'drain').catch(() => uploaded);
    },
    async finish() {
      body.end();
      await uploaded;
    },
    async abandon() {
      body.destroy(new Error('the backup was abandoned')); // the SDK then deletes the parts
      await ended;
    },
  };
}

function upload(
  { sdk, client }: Connection,
  url: string,
  Body: string | Readable,
  partSize: number,
): Promise<unknown> {
  const queueSize = Math.ceil(UPLOAD_MEMORY_BYTES / partSize);
  return request(url, 'written', (object) =>
    new sdk.Upload({ client, partSize, queueSize, params: { ...object, Body } }).done(),
  );
}

function headObject(
  { sdk, client }: Connection,
  { Bucket, Key }: S3.HeadObjectRequest,
): Promise<S3.HeadObjectOutput | null> {
  return client.send(new sdk.HeadObjectCommand({ Bucket, Key })).catch((error: unknown) => {
    if (httpStatus(error) === 404) return null;
    throw error;
  });
}

/**
 * Looks an object up just before the request that creates it, because some servers ignore
 * `If-None-Match`. Others, such as Backblaze B2, answer it with 501, and get that one request again
 * without it: a streamed upload cannot start over.
 */
function preventOverwrites(connection: Connection): void {
  connection.client.middlewareStack.add((next, { commandName }) => async (args) => {
    if (commandName !== 'PutObjectCommand' && commandName !== 'CompleteMultipartUploadCommand') {
      return next(args);
    }
    const input = args.input as S3.PutObjectCommandInput;
    // Credentials that may only write cannot look, and rely on the header alone.
    const [lookup] = await Promise.allSettled([headObject(connection, input)]);
    if (lookup.status === 'fulfilled' && lookup.value !== null) {
      throw Object.assign(new Error(), { name: 'PreconditionFailed' });
    }

    return next({ ...args, input: { ...input, IfNoneMatch: '*' } }).catch((error: unknown) => {
      if (httpStatus(error) !== 501) throw error;
      if (lookup.status === 'fulfilled') return next(args);
      throw new Error(
        'the server has no conditional writes, and the check for an existing object failed: it needs read access',
      );
    });
  });
}

function httpStatus(error: unknown): number | undefined {
  return (error as Partial<S3.S3ServiceException>).$metadata?.httpStatusCode;
}

function parseObjectUrl(url: string): { readonly Bucket: string; readonly Key: string } {
  const [, Bucket, Key] = /^s3:\/\/([^/]+)\/(.*[^/])$/s.exec(url) ?? [];
  if (Bucket === undefined || Key === undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: `${url} does not name an object`,
      next: 'use s3://BUCKET/KEY',
    });
  }
  return { Bucket, Key };
}

/**
 * Calls `send` with the address of the object at `url`, and turns any failure into a
 * `ProblemError`.
 */
async function request<T>(
  url: string,
  errorVerb: 'read' | 'written',
  send: (object: ReturnType<typeof parseObjectUrl>) => Promise<T>,
): Promise<T> {
  const object = parseObjectUrl(url);
  try {
    return await send(object);
  } catch (error) {
    if ((error as Error).name === 'PreconditionFailed') {
      throw new ProblemError({
        kind: 'refused',
        what: `${url} already exists`,
        next: 'choose another key',
      });
    }
    throw new ProblemError({
      kind: 'missing',
      what: `${url} cannot be ${errorVerb}: ${errorMessage(error)}`,
      next: 'check the URL and the AWS_ environment variables',
    });
  }
}

async function withClient<T>(use: (connection: Connection) => Promise<T>): Promise<T> {
  const [base, { Upload }] = await Promise.all([
    import('@aws-sdk/client-s3'),
    import('@aws-sdk/lib-storage'),
  ]).catch(() => {
    throw new ProblemError({
      kind: 'missing',
      what: 'S3 needs two optional packages',
      next: 'npm install @aws-sdk/client-s3 @aws-sdk/lib-storage',
    });
  });
  const { AWS_ENDPOINT_URL, AWS_ENDPOINT_URL_S3, AWS_REGION } = process.env;
  // Servers other than AWS usually have no host name per bucket, and often no regions.
  const customEndpoint =
    (AWS_ENDPOINT_URL_S3 ?? AWS_ENDPOINT_URL)
      ? { forcePathStyle: true, region: AWS_REGION ?? 'us-east-1' }
      : {};
  const { createProxyAgent } = await import('../runtime/embedded/proxy/clients.ts');
  const httpAgent = createProxyAgent('http:', { keepAlive: true });
  const httpsAgent = createProxyAgent('https:', { keepAlive: true });
  const requestHandler = {
    connectionTimeout: 10_000,
    socketTimeout: 120_000,
    ...(httpAgent && httpsAgent && { httpAgent, httpsAgent }),
  };
  // The header `Expect` would force a tunnel for plain HTTP.
  const client = new base.S3Client({
    ...customEndpoint,
    requestHandler,
    ...(httpAgent && { expectContinueHeader: false }),
  });
  const connection = { sdk: { ...base, Upload }, client };
  preventOverwrites(connection);
  try {
    return await use(connection);
  } finally {
    client.destroy();
  }
}
