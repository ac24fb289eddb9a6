// The feed of operations as rows.
import { count, ending, words } from "../core/format";
import { capitalize } from "../core/http";
import { type Params, withParams } from "../core/location";
import { STREAM_RATE, type Stream, useStream } from "../core/stream";
import type { Operation } from "../schemas";
import { Icon } from "./icon";
import type { Content } from "./layout";
import type { Column } from "./table";
import { at, device, soft, toneOf } from "./values";

export const useFeed = (params: Params): Stream<Operation> =>
  useStream(withParams("/admin/events", { rate: STREAM_RATE, ...params }));

/** The subjects of operations whose names are only a verb, such as `read`. */
const SUBJECTS: Record<string, string | undefined> = {
  C2DCommands: "message",
  C2DTwinOperations: "twin",
  D2CTwinOperations: "twin",
  DeviceIdentityOperations: "identity",
  DirectMethods: "method call",
  FileUploadOperations: "file",
  JobsOperations: "job",
};

function title({ level, category, operation, suppressed }: Operation): Content {
  const subject = /^[a-z]+$/.test(operation) && SUBJECTS[category];
  const tone = level === "Information" ? "info" : toneOf(level);
  return (
    <span class={`level ${tone}`}>
      <Icon name={tone} />
      <span class="hidden">{level}: </span>
      <span>
        {capitalize(subject ? `${operation} ${subject}` : words(operation))}
        {suppressed > 0 && <div class="soft">and {count(suppressed)} more</div>}
      </span>
    </span>
  );
}

const detail = ({ reason, properties: { name, endpoint, details, by }, protocol, peer }: Operation): string =>
  [name, endpoint, details, reason && ending(reason), by && `by ${by}`].filter(Boolean).join(" · ") ||
  [protocol, peer].filter(Boolean).join(" from ");

export const operationColumns = (hasDevice: boolean, isBrief?: boolean): (Column<Operation> | false)[] => [
  ["Time", (row) => at(row.time)],
  ["Operation", title, "operation"],
  hasDevice && ["Device", (row) => device(row.deviceId, row.moduleId), "capped narrow"],
  ["Details", (row) => soft(detail(row)), isBrief ? "clip minor" : "clip"],
  !isBrief && ["Category", (row) => soft(row.category), "extra"],
  !isBrief && ["Node", (row) => row.node, "number minor"],
];
