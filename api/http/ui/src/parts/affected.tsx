import type { VNode } from "preact";
import { plural } from "../core/format";
import { useLoad } from "../core/load";

interface Props {
  /** The number of devices, or a function that counts them. */
  devices: number | (() => Promise<number>);
  isLowerBound?: boolean;
}

/** Says how many devices a destructive action affects. */
export function Affected({ devices, isLowerBound }: Props): VNode {
  const { data, error } = useLoad("affected", async () => (typeof devices === "number" ? devices : devices()), 0);
  const pending = error ? `The affected devices could not be counted. ${error.message}.` : "Counting the devices…";
  return (
    <p role="status">
      <b>
        {data === undefined ? pending : `This affects ${isLowerBound ? "at least " : ""}${plural(data, "device")}.`}
      </b>
    </p>
  );
}
