import { useMemo } from "preact/hooks";
import { useLoaded } from "./api";

/** The newest version of a subject. */
export interface Newest {
  subject: string;
  version: number;
  id: number;
  schemaType?: string;
}

const formats: Record<string, string> = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" };

export const formatOf = (newest?: Newest): string | undefined => newest && formats[newest.schemaType ?? "AVRO"];

/** The registry sends a version only with its whole text, so a list gets the versions of no more subjects than this. */
export const mostVersions = 300;

/** The names of all subjects, and the newest versions of the first ones. */
export function useSubjects() {
  const names = useLoaded<string[]>("/v1/registry/subjects", 15);
  const versions = useLoaded<Newest[]>(`/v1/registry/schemas?latestOnly=true&limit=${mostVersions}`, 60);
  const newest = useMemo(() => {
    const all = new Map<string, Newest | undefined>(names.data?.map((name) => [name, undefined]));
    for (const version of versions.data ?? []) all.set(version.subject, version);
    return all;
  }, [names.data, versions.data]);
  return { names: names.data, newest, at: names.at, error: names.error ?? versions.error, reload: () => (names.reload(), versions.reload()) };
}
