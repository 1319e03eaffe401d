/**
 * References to content-addressed blobs, which store data too large for a record, such as a
 * command's output or a diff.
 */
export interface BlobRef {
  /** SHA-256, 64 hexadecimal digits. */
  readonly sha256: string;
  readonly bytes: number;
}
