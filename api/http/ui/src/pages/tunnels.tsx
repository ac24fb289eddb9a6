import type { VNode } from "preact";
import { bytes } from "../core/format";
import { useApi } from "../core/load";
import { encode } from "../core/location";
import { roost } from "../core/shell";
import { confirmButton } from "../parts/editor";
import { Empty, Heading } from "../parts/layout";
import { remove } from "../parts/overlay";
import { Table } from "../parts/table";
import { ago, badge, code, device } from "../parts/values";
import type { DeviceStream } from "../schemas";

const close = ({ id, target }: DeviceStream): VNode =>
  confirmButton(
    "Close",
    `the tunnel to ${target}`,
    "Everything that runs through it is cut.",
    roost("tunnel close", [id]),
    () => remove(`/admin/streams/${encode(id)}`),
  );

export const Tunnels = (): VNode => (
  <>
    <Heading title="Tunnels" note="Open device streams, such as SSH sessions to devices behind NAT." />
    <div class="card">
      <Table
        label="Tunnels"
        rows={useApi<DeviceStream[]>("/admin/streams", 2000)}
        rowKey={(row) => row.id}
        empty={<Empty title="No tunnel is open" command="roost tunnel --help" />}
        columns={[
          ["Device", (row) => device(...(row.target.split("/") as [string, string?]))],
          ["Name", (row) => row.name, "capped"],
          ["State", (row) => badge(row.devicePeer && row.servicePeer ? "connected" : "waiting")],
          ["Opened by", (row) => [row.policy, " ", code(row.servicePeer)], "minor"],
          ["Opened", (row) => ago(row.requestedAt), "minor"],
          ["To device", (row) => bytes(row.bytesToDevice), "number minor"],
          ["From device", (row) => bytes(row.bytesFromDevice), "number minor"],
          ["Actions", close, "actions"],
        ]}
      />
    </div>
  </>
);
