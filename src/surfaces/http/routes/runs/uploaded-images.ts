/** Hands the images of a request to the CLI command that serves it, as temporary files. */
import type { Static } from 'typebox';
import { work } from '../../../../features/runs/contracts/index.ts';
import { Type } from '../../../../core/protocol/index.ts';
import { withImageFiles } from '../../../../features/runs/tasks/attached-images.ts';
import { ApiError } from '../../errors.ts';

export const UPLOAD_BYTES_MAX: number = 32 * 2 ** 20;

export const UploadedImages = Type.Array(
  Type.Object(
    {
      name: Type.String({ maxLength: 1000 }),
      base64: Type.String({ description: 'A PNG, JPEG, GIF or WebP image of at most 10 MiB' }),
    },
    { title: 'UploadedImage', additionalProperties: false },
  ),
  { maxItems: work.IMAGES_MAX },
);

/** Calls `use` with an `--attach` flag for each image. The files exist until it has ended. */
export async function withUploadedImages<T>(
  images: Static<typeof UploadedImages> | undefined,
  use: (flags: readonly string[]) => Promise<T>,
): Promise<T> {
  if (images === undefined || images.length === 0) return use([]);

  const decoded = images.map(({ name, base64 }) => ({
    name,
    content: Buffer.from(base64, 'base64'),
  }));
  const result = await withImageFiles(decoded, (paths) =>
    use(paths.map((path) => `--attach=${path}`)),
  );
  if (!result.ok) throw new ApiError(422, 'invalid-request', result.problem.what, result.problem);
  return result.value;
}
