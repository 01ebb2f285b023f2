//! `stonecrop bench`: runs and measures one workload against any S3 endpoint.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use env::Env;
use load::{Load, Operation, Payload, Report};

use crate::arguments::{BenchArguments, BenchOperation, BenchPayload};
use crate::terminal::plain;

const RANGE_SIZE_DEFAULT: u64 = 64 * 1024;

/// Runs the workload against the endpoint and prints the report.
pub(crate) fn run(arguments: &BenchArguments) -> anyhow::Result<ExitCode> {
    check(arguments)?;
    let endpoint = arguments.signing.endpoint(&arguments.endpoint)?;
    let load = load_of(arguments);
    let runtime =
        tokio::runtime::Builder::new_multi_thread().enable_all().build().context("cannot start the runtime")?;
    let report = runtime.block_on(load::run(&Env::real(), &endpoint, &load)).map_err(explained)?;
    if arguments.json {
        println!("{}", serde_json::to_string(&report)?);
    } else {
        print_for_people(&report);
    }
    Ok(ExitCode::SUCCESS)
}

/// Rejects values that are out of range, and flags that the operation does not use.
fn check(arguments: &BenchArguments) -> anyhow::Result<()> {
    use BenchOperation::{Get, Head, Mixed, Multipart, Put, Range};
    let BenchArguments { operation, payload, objects, range_size, .. } = arguments;
    ensure!((1..=10_000).contains(&arguments.concurrency), "--concurrency must be between 1 and 10000");
    ensure!(0 < arguments.part_size, "--part-size must be at least 1");
    let (writes, reads) =
        (matches!(operation, Put | Multipart | Mixed), matches!(operation, Get | Head | Range | Mixed));
    ensure!(payload.is_none() || writes, "--payload applies only to put, multipart and mixed");
    ensure!(objects.is_none() || reads, "--objects applies only to get, head, range and mixed");
    ensure!(range_size.is_none() || *operation == Range, "--range-size applies only to range");
    let fits = range_size.unwrap_or(RANGE_SIZE_DEFAULT) <= arguments.size as u64;
    ensure!(fits || *operation != Range, "--range-size exceeds --size, which must be the size of the objects");
    Ok(())
}

/// Converts an XML error response into a readable message.
fn explained(error: s3_client::Error) -> anyhow::Error {
    let (s3_client::Error::Refused { method, path, status, .. }, Some(refusal)) = (&error, error.refusal()) else {
        return error.into();
    };
    let advice = match refusal.code.as_str() {
        "NoSuchBucket" => "; run `stonecrop bench create-bucket` first",
        "NoSuchKey" => "; run `stonecrop bench put` first",
        _ => "",
    };
    anyhow!("{method} {path} returned {status}: {} ({}){advice}", plain(&refusal.message), plain(&refusal.code))
}

fn load_of(arguments: &BenchArguments) -> Load {
    let operation = match arguments.operation {
        BenchOperation::CreateBucket => Operation::CreateBucket,
        BenchOperation::Put => Operation::Put,
        BenchOperation::Get => Operation::Get,
        BenchOperation::Head => Operation::Head,
        BenchOperation::List => Operation::List,
        BenchOperation::Delete => Operation::Delete,
        BenchOperation::Multipart => Operation::Multipart { part_size: arguments.part_size },
        BenchOperation::Range => Operation::Range { size: arguments.range_size.unwrap_or(RANGE_SIZE_DEFAULT) },
        BenchOperation::Mixed => Operation::Mixed,
    };
    let payload = match (arguments.payload, arguments.operation) {
        (Some(BenchPayload::Unsigned), _) | (None, BenchOperation::Multipart) => Payload::Unsigned,
        (Some(BenchPayload::Md5) | None, _) => Payload::Md5,
        (Some(BenchPayload::Signed), _) => Payload::Signed,
    };
    let is_single = operation == Operation::CreateBucket;
    Load {
        operation,
        bucket: arguments.bucket.clone(),
        prefix: arguments.prefix.clone(),
        object_size: arguments.size,
        count: if is_single { 1 } else { arguments.count },
        objects: arguments.objects.unwrap_or(arguments.count),
        payload,
        duration: arguments.seconds.filter(|_| !is_single).map(Duration::from_secs),
        concurrency: if is_single { 1 } else { arguments.concurrency },
    }
}

fn print_for_people(report: &Report) {
    let Report { operations, seconds, p50_milliseconds, p99_milliseconds, .. } = report;
    #[expect(clippy::cast_precision_loss, reason = "the rate is only displayed")]
    let (rate, mib_rate) = (*operations as f64 / seconds, report.bytes as f64 / seconds / 1024.0 / 1024.0);
    println!(
        "{operations} operations in {seconds:.2} s: {rate:.0} ops/s, {mib_rate:.1} MiB/s, p50 {p50_milliseconds:.2} ms, \
         p99 {p99_milliseconds:.2} ms"
    );
}
